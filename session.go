package shoal

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"shoal/fsdp"
	"shoal/swarm"
)

const (
	leaveWait  = 3500 * time.Millisecond // how long a leaving peer waits for the others to take over its shards
	enterTries = 3                       // how often a peer tries to rejoin
)

// knows reports whether peer is a known member of the run.
func (m *member) knows(peer string) bool {
	node := m.chunks.known.Load()
	return node != nil && slices.ContainsFunc(node.Members(), func(p swarm.Member) bool { return p.Peer == peer })
}

// session runs one membership, from admission until the run ends or this peer is out of it.
func (m *member) session(ctx context.Context, start entry) (rep *Report, err error) {
	if err := m.enter(ctx, start); err != nil {
		return nil, m.missed(err)
	}
	defer m.node.Close()
	first, err := m.node.View(ctx)
	if err != nil {
		return nil, m.missed(err)
	}
	if m.out, err = m.output(); err != nil {
		return nil, err
	}
	if m.out != nil {
		defer m.out.abort()
	}
	defer m.fetchWhile(m.node.Context())()
	res, err := m.trainFrom(ctx, first)
	for errors.Is(err, fsdp.ErrRestored) || errors.Is(err, fsdp.ErrBehind) {
		if first, err = m.goBack(ctx); err == nil {
			res, err = m.trainFrom(ctx, first)
		}
	}
	if err != nil {
		return nil, m.cause(ctx, tooLarge(err))
	}
	if res.Paused {
		return m.paused(res)
	}
	if rep = m.report(res); m.out == nil || !m.keeps() {
		return rep, nil
	}
	m.out.classes = m.task.classes
	err = m.out.finish(m.task.run, m.task.identity(), m.runID, res.StateHash)
	if err != nil || m.out.moved == nil || m.cfg.Out == "" {
		return rep, err
	}
	return rep, fmt.Errorf("the trained model is in %s, since %s can't take it: %w", m.out.dir, m.cfg.Out, m.out.moved)
}

// trainFrom trains from the start of a view until the run ends or rolls back to a checkpoint.
func (m *member) trainFrom(ctx context.Context, first swarm.Entry) (*fsdp.Result, error) {
	if err := m.follow(first); err != nil {
		return nil, err
	}
	m.entered(first.View, first.Payload)
	m.fetchAhead(m.begins())
	engine, err := m.engine(ctx, first)
	if err != nil {
		return nil, err
	}
	return m.train(ctx, engine)
}

// goBack prepares for a new engine after the run has rolled back or this peer has missed steps. It returns the entry to
// continue from. A peer that can't read the checkpoint waits until the others admit it again.
func (m *member) goBack(ctx context.Context) (first swarm.Entry, err error) {
	used := m.opened
	if err := m.openDevice(); err != nil {
		return first, err
	}
	used.Close()
	if first = m.comm.last; first.View != nil && first.View.Rank >= 0 {
		return first, nil
	}
	m.history.undo()
	if v := first.View; v != nil && m.knows(m.host.Self()) {
		m.notice("%s: this peer doesn't have all of it, and will rejoin once the others have read it", v.Reason)
	}
	first, err = m.node.View(ctx)
	return first, m.missed(err)
}

// train runs the engine. When ctx is cancelled, the engine keeps running briefly while the others take over the shards.
func (m *member) train(ctx context.Context, engine *fsdp.Engine) (*fsdp.Result, error) {
	training, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	defer cancel(nil)
	defer context.AfterFunc(m.node.Context(), func() { cancel(context.Cause(m.node.Context())) })()
	leaving, failed := make(chan struct{}), make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(leaving)
		m.leave(context.Cause(ctx), failed)
		cancel(context.Cause(ctx))
	})
	res, err := engine.Run(training)
	if err != nil && !errors.Is(err, fsdp.ErrLeft) {
		close(failed)
	}
	if !stop() {
		<-leaving
	}
	return res, err
}

// leave hands over this peer's shards. It returns when the peer is out of the run, on a timeout, or if the engine
// fails.
func (m *member) leave(why error, failed <-chan struct{}) {
	others := len(m.view.Load().Members) > 1
	if others {
		m.notice("leaving: handing this peer's shards over to the others ...")
	}
	start := time.Now()
	m.node.Leave(why.Error())
	timer := time.NewTimer(leaveWait)
	defer timer.Stop()
	select {
	case <-m.node.Left():
		switch {
		case m.node.Deserted() && others:
			m.notice("left the run, and so have all other peers: the run is over")
		case others:
			m.notice("left the run after %.1f s; the others continue", time.Since(start).Seconds())
			m.bequeath()
		}
	case <-m.node.Context().Done():
	case <-failed:
	case <-timer.C:
		m.notice("left the run before the handover was complete: the others continue with the shards they hold")
	}
}

// entered records the start of a view. payload is the last outcome, or nil if there is none yet.
func (m *member) entered(v *swarm.View, payload []byte) {
	m.forgetLost(v)
	before := m.view.Swap(v)
	if v.Number > 1 && v.Rank >= 0 && (before == nil || before.Number != v.Number) {
		m.notice("%s: %s", v.Reason, peersInWords(len(v.Members)))
	}
	if v.Standby && (before == nil || !before.Standby) {
		m.notice("this peer is standing by: steps are shorter if the others hold the model; it computes when that helps")
	}
	step := m.begins()
	if o, err := fsdp.DecodeOutcome(payload); payload != nil && err == nil {
		if step = o.Step; o.Kind == fsdp.EntryCommit {
			step++
		}
	}
	m.history.viewed(v, step)
}

// forgetLost makes the host forget the peers that are missing from the new view.
func (m *member) forgetLost(v *swarm.View) {
	before := m.view.Load()
	if before == nil {
		return
	}
	for _, p := range before.Members {
		if !slices.ContainsFunc(v.Members, func(q swarm.Member) bool { return q.Peer == p.Peer }) {
			m.host.Forget(p.Peer)
		}
	}
}

// cause returns the best explanation of why training ended. The log's reason is better than a broken stream's error.
func (m *member) cause(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if errors.Is(err, fsdp.ErrLeft) {
		m.node.Status() // waits for the log, which reports the removal first and its reason a moment later
	}
	if stopped := m.node.Err(); stopped != nil {
		err = stopped
	} else if errors.Is(err, fsdp.ErrLeft) {
		err = &swarm.StoppedError{Rank: -1, Local: true, Gone: true, Reason: "the others went on without this peer"}
	}
	return err
}
