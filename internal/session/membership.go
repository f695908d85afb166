package session

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"shoal/report"
	"shoal/swarm"
)

const (
	leaveWait  = 3500 * time.Millisecond // how long a leaving peer waits for the others to take over its shards
	enterTries = 3                       // how often a peer tries to rejoin
)

// A newPart is why a peer leaves the log but stays in the run, in a part that needs no membership. The other peers see
// it as the reason.
type newPart string

func (p newPart) Error() string { return string(p) }

// isMember reports whether peer is a known member of the run.
func (s *session) isMember(peer string) bool {
	node := s.chunks.node.Load()
	return node != nil && slices.ContainsFunc(node.Members(), func(p swarm.Member) bool { return p.Peer == peer })
}

// participate runs one membership, from admission until the run ends or this peer is out of it.
func (s *session) participate(ctx context.Context, start entry) (rep *report.Report, err error) {
	if err := s.enter(ctx, start); err != nil {
		return nil, s.explainEnded(err)
	}
	defer s.watchNetwork()()
	defer s.node.Close()
	first, err := s.job.firstView(ctx, s.node)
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
	return s.mode.train(ctx, first)
}

// finish completes the trained model's folder, if this peer keeps the model.
func (s *session) finish(rep *report.Report) error {
	s.job.markFinished(rep)
	if s.out == nil || !s.keepsModel() {
		return nil
	}
	err := s.out.Finish(s.runID, rep.ModelHash())
	if err != nil || s.out.Moved == nil || s.cfg.Out == "" {
		return err
	}
	return fmt.Errorf("the trained model is in %s, since %s can't take it: %w", s.out.Dir, s.cfg.Out, s.out.Moved)
}

// trainUntilOut calls train, which returns swarm.ErrLeft if the others go on without this peer. When ctx is cancelled,
// train keeps running briefly while the others take over.
func (s *session) trainUntilOut(ctx context.Context, train func(context.Context) (paused bool, err error)) error {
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
	paused, err := train(training)
	if paused || err != nil && !errors.Is(err, swarm.ErrLeft) {
		close(halted)
	}
	close(returned)
	if !stop() {
		<-leaving
	}
	return err
}

// leave hands over this peer's shards. It returns when the peer is out of the run, on a timeout, or if the engine
// fails or pauses. It returns true if the peer stays instead; see Config.OnDeserted.
func (s *session) leave(why error, halted <-chan struct{}) (stays bool) {
	others := len(s.view.Load().Members) > 1
	s.mode.leave()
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
		case others && !errors.As(why, new(newPart)):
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

// enterView records a view whose first step is step.
func (s *session) enterView(v *swarm.View, step int) {
	s.forgetLost(v)
	before := s.view.Swap(v)
	if v.Number > 1 && v.Rank >= 0 && (before == nil || before.Number != v.Number) {
		if news := s.mode.explain(v); news != "" {
			s.say(news)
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
	if errors.Is(err, swarm.ErrLeft) {
		s.node.Status() // waits for the log, which reports the removal first and its reason a moment later
	}
	if stopped := s.node.Err(); stopped != nil {
		err = stopped
	} else if errors.Is(err, swarm.ErrLeft) {
		err = &swarm.StoppedError{Rank: -1, Local: true, Gone: true, Reason: "the others went on without this peer"}
	}
	return err
}
