package session

import (
	"context"

	"shoal/report"
	"shoal/status"
	"shoal/swarm"
)

// A mode is a way to share a run's work among its peers. It has all that differs between those ways, so no other file
// asks which one a run uses. A session keeps one mode for all its memberships.
//
// peers, traffic, describe, leave and readmit may be called from any goroutine.
type mode interface {
	// check refuses a peer that can't play its part. The device is open, and the peer has not asked to be admitted.
	check() error
	// need estimates the most memory that the peer that starts the run needs, without activations and a base.
	need() int64
	// splitsCheckpoints reports whether each member writes its own part of a checkpoint. If not, a peer that joins needs
	// no folder.
	splitsCheckpoints() bool

	// run takes part in the run until it ends. A peer that belongs in the log does that by calling session.beMember.
	run(ctx context.Context, start entry) (*report.Report, error)
	// prepareEntry is called before each membership. It adds the mode's settings and judge to those of the log.
	prepareEntry(ctx context.Context, start entry, log *swarm.Config) error
	// train trains from a membership's first entry until the run ends or pauses, or this peer is out of it.
	train(ctx context.Context, first swarm.Entry) (*report.Report, error)
	// leave is called when this member begins to leave, before the log hears of it.
	leave()
	// readmit lifts what the mode holds against a peer. The log's ban is lifted after it.
	readmit(ctx context.Context, peer string) error

	// peers returns the number of peers that take part in the run.
	peers() int
	// explain returns what the user is told about a new view, or "" for nothing.
	explain(v *swarm.View) string
	// traffic returns the bytes on streams that only this mode has.
	traffic() []status.Traffic
	// describe completes a status that has what the log knows.
	describe(*status.Status)
}

// chooseMode returns the mode that the run file asks for.
func chooseMode(s *session) mode {
	if rules := s.task.Islands(); rules != nil {
		return &islands{s: s, rules: rules}
	}
	return &sharded{s: s}
}
