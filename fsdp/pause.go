package fsdp

import (
	"context"
	"errors"

	"github.com/fxamacker/cbor/v2"
)

// [Note: pausing] A run pauses between two steps: every member saves its part of a checkpoint, and the run ends.
//
//  1. A member whose Config.Pause is cancelled sets Stats in its Ready, which is otherwise nil during training.
//  2. The Commit announces the pause with a non-nil MemberRows.
//  3. In the next attempt nobody computes, and every Ready has Count == paused.
//  4. The log's Done has EvalCount == paused and names the checkpoint.
//
// A lone member doesn't wait for the end of the step. It aborts the attempt.

const paused = -1

var errPaused = errors.New("fsdp: the run is pausing")

// pauseRequested reports whether Config.Pause is cancelled.
func (e *Engine) pauseRequested() bool { return e.cfg.Pause != nil && e.cfg.Pause.Err() != nil }

// mustPause reports whether the current attempt must be aborted for a pause.
func (e *Engine) mustPause() bool { return e.pausing || e.pauseRequested() && e.place.Size == 1 }

// pause is an attempt that computes nothing. This member saves its ranges and waits for the others to save theirs.
func (e *Engine) pause(ctx context.Context) (Entry, error) {
	var err error
	if e.cover, err = e.hashOwned(); err != nil {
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

// requestPause marks the report if this member wants the run to pause.
func (e *Engine) requestPause(report *ready) {
	if e.pauseRequested() && e.step < e.cfg.Hyper.Steps {
		report.Stats = []byte{}
	}
}

// countPaused returns the number of members that have paused.
func countPaused(members []ready) (n int) {
	for i := range members {
		if members[i].Count == paused {
			n++
		}
	}
	return n
}

// pause returns the outcome of an attempt in which at least one member has paused. Any others pause in the next
// attempt.
func (d *Decider) pause(o *Outcome, exps []int16, members []ready) *Outcome {
	if countPaused(members) < len(members) {
		o.Kind, o.Next, o.MemberRows = EntryRetry, exps, [][]byte{}
		return o
	}
	return d.done(o, &ready{Finite: true, Count: paused}, members)
}

// pauseMarker returns a non-nil value for Outcome.MemberRows if a member wants to pause after this step.
func (d *Decider) pauseMarker(members []ready) [][]byte {
	for i := range members {
		if members[i].Stats != nil {
			return [][]byte{}
		}
	}
	return nil
}
