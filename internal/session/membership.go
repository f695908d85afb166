package session

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"shoal/fsdp"
	"shoal/internal/task"
	"shoal/report"
	"shoal/swarm"
	"shoal/swarm/member"
)

const (
	leaveWait  = 3500 * time.Millisecond // how long a leaving peer waits for the others to take over its shards
	enterTries = 3                       // how often a peer tries to rejoin
)

// isMember reports whether peer is a known member of the run.
func (s *session) isMember(peer string) bool {
	node := s.chunks.node.Load()
	return node != nil && slices.ContainsFunc(node.Members(), func(p swarm.Member) bool { return p.Peer == peer })
}

// participate runs one membership, from admission until the run ends or this peer is out of it.
func (s *session) participate(ctx context.Context, start entry) (rep *report.Report, err error) {
	if err := s.getStart(ctx, start.Contacts); err != nil {
		return nil, s.explainEnded(err)
	}
	if err := s.enter(ctx, start); err != nil {
		return nil, s.explainEnded(err)
	}
	defer s.watchNetwork()()
	defer s.node.Close()
	first, err := s.firstView(ctx)
	if err != nil {
		return nil, s.explainEnded(err)
	}
	if s.out, err = s.modelWriter(); err != nil {
		return nil, err
	}
	if s.out != nil {
		defer s.out.Abort()
	}
	defer s.fetchWhile(s.node.Context())()
	if s.rounds != nil {
		return s.beSite(ctx, first)
	}
	res, err := s.trainFrom(ctx, first)
	for errors.Is(err, fsdp.ErrRestored) || errors.Is(err, fsdp.ErrBehind) {
		if first, err = s.prepareRestart(ctx); err == nil {
			res, err = s.trainFrom(ctx, first)
		}
	}
	if err != nil {
		return nil, s.cause(ctx, task.ExplainMemory(err))
	}
	if res.Paused {
		return s.paused(res)
	}
	rep = s.report(res)
	return rep, s.finish(rep)
}

// finish completes the trained model's folder, if this peer keeps the model.
func (s *session) finish(rep *report.Report) error {
	if s.markFinished(rep); s.out == nil || !s.keepsModel() {
		return nil
	}
	err := s.out.Finish(s.runID, rep.ModelHash())
	if err != nil || s.out.Moved == nil || s.cfg.Out == "" {
		return err
	}
	return fmt.Errorf("the trained model is in %s, since %s can't take it: %w", s.out.Dir, s.cfg.Out, s.out.Moved)
}

// trainFrom trains from the start of a view until the run ends or rolls back to a checkpoint.
func (s *session) trainFrom(ctx context.Context, first swarm.Entry) (*fsdp.Result, error) {
	if err := s.followRollback(first); err != nil {
		return nil, err
	}
	s.onView(first.View, first.Payload)
	s.fetchAhead(s.firstStep())
	engine, err := s.newEngine(ctx, first)
	if err != nil {
		return nil, err
	}
	return s.train(ctx, engine.Run)
}

// prepareRestart prepares for a new engine after the run has rolled back or this peer has missed steps. It returns the
// entry to continue from. A peer that can't read the checkpoint waits until the others admit it again.
func (s *session) prepareRestart(ctx context.Context) (first swarm.Entry, err error) {
	used := s.opened
	if err := s.openDevice(); err != nil {
		return first, err
	}
	used.Close()
	if first = s.comm.last; first.View != nil && first.View.Rank >= 0 {
		return first, nil
	}
	s.history.markStale()
	if v := first.View; v != nil && s.isMember(s.host.Self()) {
		s.notice("%s: this peer doesn't have all of it, and will rejoin once the others have read it", v.Reason)
	}
	first, err = s.node.View(ctx)
	return first, s.explainEnded(err)
}

// train runs the engine. When ctx is cancelled, the engine keeps running briefly while the others take over the shards.
func (s *session) train(ctx context.Context, run func(context.Context) (*fsdp.Result, error)) (*fsdp.Result, error) {
	training, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	defer cancel(nil)
	defer context.AfterFunc(s.node.Context(), func() { cancel(context.Cause(s.node.Context())) })()
	leaving, halted, returned := make(chan struct{}), make(chan struct{}), make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(leaving)
		if stays := s.leave(context.Cause(ctx), halted); stays {
			s.pauseDeserted(returned)
		}
		cancel(context.Cause(ctx))
	})
	res, err := run(training)
	if err == nil && res.Paused || err != nil && !errors.Is(err, fsdp.ErrLeft) {
		close(halted)
	}
	close(returned)
	if !stop() {
		<-leaving
	}
	return res, err
}

// leave hands over this peer's shards. It returns when the peer is out of the run, on a timeout, or if the engine
// fails or pauses. It returns true if the peer stays instead; see Config.OnDeserted.
func (s *session) leave(why error, halted <-chan struct{}) (stays bool) {
	others := len(s.view.Load().Members) > 1
	if s.rounds != nil {
		s.rounds.site.Load().Leave()
	} else if others {
		s.notice("leaving: handing this peer's shards over to the others ...")
	}
	start := time.Now()
	var staying <-chan struct{}
	if s.cfg.OnDeserted != nil {
		dirs := sync.OnceValue(s.cfg.OnDeserted)
		s.desertedDirs.Store(&dirs)
		staying = s.node.LeaveOrStay(why.Error())
	} else {
		s.node.Leave(why.Error())
	}
	timer := time.NewTimer(leaveWait)
	defer timer.Stop()
	select {
	case <-staying:
		return true
	case <-s.node.Left():
		switch {
		case s.node.Deserted() && others:
			s.notice("left the run, and so have all other peers: the run is over")
		case others && !errors.Is(why, errSlowLine): // that peer stays, as a worker
			s.notice("left the run after %.1f s; the others continue", time.Since(start).Seconds())
			s.tellHeir()
		}
	case <-s.node.Context().Done():
	case <-halted:
	case <-timer.C:
		s.notice("left the run before the handover was complete: the others continue with the shards they hold")
	}
	return false
}

// onView records the start of a view. payload is the last outcome, or nil if there is none yet.
func (s *session) onView(v *swarm.View, payload []byte) {
	step := s.firstStep()
	if o, err := fsdp.DecodeOutcome(payload); payload != nil && err == nil {
		if step = o.Step; o.Kind == fsdp.EntryCommit {
			step++
		}
	}
	s.enterView(v, step)
}

// enterView records a view whose first step is step.
func (s *session) enterView(v *swarm.View, step int) {
	s.forgetLost(v)
	before := s.view.Swap(v)
	if v.Number > 1 && v.Rank >= 0 && (before == nil || before.Number != v.Number) {
		if s.rounds == nil {
			s.notice("%s: %s", v.Reason, peersInWords(len(v.Members)))
		} else if v.Reason != member.Rebalance { // sites hold everything, and workers aren't in the view
			s.notice("%s", v.Reason)
		}
	}
	if v.Standby && (before == nil || !before.Standby) {
		s.notice("this peer is standing by: steps are shorter if the others hold the model; it computes when that helps")
	}
	s.history.addView(v, step)
}

// forgetLost makes the host forget the peers that are missing from the new view.
func (s *session) forgetLost(v *swarm.View) {
	before := s.view.Load()
	if before == nil {
		return
	}
	for _, p := range before.Members {
		if !slices.ContainsFunc(v.Members, func(q swarm.Member) bool { return q.Peer == p.Peer }) {
			s.host.Forget(p.Peer)
		}
	}
}

// cause returns the best explanation of why training ended. The log's reason is better than a broken stream's error.
func (s *session) cause(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	if errors.Is(err, fsdp.ErrLeft) {
		s.node.Status() // waits for the log, which reports the removal first and its reason a moment later
	}
	if stopped := s.node.Err(); stopped != nil {
		err = stopped
	} else if errors.Is(err, fsdp.ErrLeft) {
		err = &swarm.StoppedError{Rank: -1, Local: true, Gone: true, Reason: "the others went on without this peer"}
	}
	return err
}
