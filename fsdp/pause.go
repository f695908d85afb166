package fsdp

import (
	"context"
	"errors"

	"github.com/fxamacker/cbor/v2"
)

// [Note: pausing] A run is paused between two steps: every member saves its part of a checkpoint, and the run is over.
// Who wants that (Config.Pause) says so with its Ready, by Stats before the last step. The Commit tells everybody, by
// its MemberRows. In the next attempt nobody computes: all say paused for Count, and the log's Done, with paused for
// EvalCount, has the checkpoint. A member that is alone doesn't wait for the end of a step: it drops the attempt.

const paused = -1

var errPaused = errors.New("fsdp: the run is to be paused")

// pauseRequested says whether somebody wants the run to be paused, as far as this member knows.
func (e *Engine) pauseRequested() bool { return e.cfg.Pause != nil && e.cfg.Pause.Err() != nil }

// mustPause says whether the attempt that begins, or goes on, is to be dropped.
func (e *Engine) mustPause() bool { return e.pausing || e.pauseRequested() && e.place.Size == 1 }

// pause is an attempt in which nothing is computed: this member saves what it owns, and waits for the others to do the
// same.
func (e *Engine) pause(ctx context.Context) (Entry, error) {
	if err := e.hash(); err != nil {
		return Entry{}, err
	}
	if e.saved = nil; e.step > 0 {
		if err := e.makeAudit(); err != nil {
			return Entry{}, err
		}
		e.save()
	}
	report := &ready{Step: e.step, Finite: true, Count: paused, Cover: e.cover, Audit: e.audit, Saved: e.saved}
	if e.cfg.Stats != nil {
		report.Stats = e.cfg.Stats(e.res)
	}
	b, err := cbor.Marshal(report)
	if err != nil {
		return Entry{}, err
	}
	if err := e.cfg.Comm.Ready(b); err != nil {
		return Entry{}, err
	}
	return e.cfg.Comm.Next(ctx)
}

// requestPause has said tell the others that this member wants the run to be paused.
func (e *Engine) requestPause(report *ready) {
	if e.pauseRequested() && e.step < e.cfg.Hyper.Steps {
		report.Stats = []byte{}
	}
}

// countPaused is how many members have computed nothing since the run is paused.
func countPaused(members []ready) (n int) {
	for i := range members {
		if members[i].Count == paused {
			n++
		}
	}
	return n
}

// pause is the outcome of an attempt in which some members, at least, have paused. Those that haven't do so in the next
// one.
func (d *Decider) pause(o *Outcome, exps []int16, members []ready) *Outcome {
	if countPaused(members) < len(members) {
		o.Kind, o.Next, o.MemberRows = EntryRetry, exps, [][]byte{}
		return o
	}
	return d.done(o, &ready{Finite: true, Count: paused}, members)
}

// pauseMarker says whether a member wants the run to be paused after this step.
func (d *Decider) pauseMarker(members []ready) [][]byte {
	for i := range members {
		if members[i].Stats != nil {
			return [][]byte{}
		}
	}
	return nil
}
