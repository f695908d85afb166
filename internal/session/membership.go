package session

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"

	"shoal/fsdp"
	"shoal/report"
	"shoal/swarm"
)

// enterTries is how often a peer tries to rejoin.
const enterTries = 3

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
	defer s.watchNetwork(s.node)()
	defer s.node.Close()
	defer s.links.note(s)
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

// diverged returns an error if the trained model is of no use. The log ends a run only after ten bad steps, which a run
// that diverges late doesn't reach.
func diverged(rep *report.Report) error {
	finite := func(x float64) bool { return !math.IsNaN(x) && !math.IsInf(x, 0) }
	if n := len(rep.Loss); n == 0 || finite(rep.Loss[n-1]) || rep.Eval == nil || finite(float64(rep.Eval.Loss)) ||
		rep.Kept != nil {
		return nil
	}
	return fmt.Errorf("the run has diverged, in the last step and on the held-out samples: %w", fsdp.ErrNotFinite)
}

// finish completes the trained model's folder, if this peer keeps the model.
func (s *session) finish(rep *report.Report) error {
	s.job.markFinished(rep)
	keeps := s.out != nil && s.keepsModel()
	if keeps {
		if err := s.out.Finish(s.runID, rep.ModelHash()); err != nil {
			return err
		}
	}
	if heir, ok := s.stop.successor(); ok && !keeps && !heir.Offer.Out {
		s.notice("the trained model is on the machine of peer %s, since its owner has left", swarm.Short(heir.Peer))
	}
	s.checkpoints.removeUnasked()
	if !keeps || s.out.Moved == nil || s.cfg.Out == "" {
		return diverged(rep)
	}
	return fmt.Errorf("the trained model is in %s, since %s can't take it: %w", s.out.Dir, s.cfg.Out, s.out.Moved)
}

// inView returns the members of the last view. A site may be stopped before it has seen one.
func (s *session) inView() []swarm.Member {
	if v := s.view.Load(); v != nil {
		return v.Members
	}
	return nil
}

// enterView records a view whose first step is step.
func (s *session) enterView(v *swarm.View, step int) {
	s.forgetLost(v)
	for _, m := range v.Members {
		s.learnName(m.Peer, m.Offer.Name)
	}
	s.history.addMembers(v.Members)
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
	if before == nil || before.Number != v.Number {
		s.starts.lookNow("")
	}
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
