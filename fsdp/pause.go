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
// With Config.PauseAtOnce, a member aborts its attempt in place of 1, and its Ready has Count == dropped. A Retry then
// announces the pause. A lone member aborts the attempt too, and goes straight to 3.

const (
	paused  = -1
	dropped = -2
)

var errPaused = errors.New("fsdp: the run is pausing")

// pauseRequested reports whether Config.Pause is cancelled.
func (e *Engine) pauseRequested() bool { return e.cfg.Pause != nil && e.cfg.Pause.Err() != nil }

// mustPause reports whether the current attempt must be aborted for a pause.
func (e *Engine) mustPause() bool { return e.pausing || e.pauseRequested() && e.place.Size == 1 }

// mustDrop reports whether the current attempt must be aborted, for a pause that the log has yet to announce.
func (e *Engine) mustDrop() bool { return e.cfg.PauseAtOnce && e.pauseRequested() }

// drop ends an attempt that was aborted for a pause, and waits for the log to announce that pause.
func (e *Engine) drop(ctx context.Context) (Entry, error) {
	return e.reportIdle(ctx, &ready{Count: dropped})
}

// pause is an attempt that computes nothing. This member saves its ranges and waits for the others to save theirs.
func (e *Engine) pause(ctx context.Context) (Entry, error) {
	var err error
	if e.cover, err = e.hashOwned(); err != nil {
		return Entry{}, err
	}
	if e.saved = nil; e.step > 0 && e.last.savedAgain() == nil {
		if err := e.makeAudit(); err != nil {
			return Entry{}, err
		}
		e.save()
	}
	report := &ready{Count: paused}
	if e.cfg.Stats != nil {
		report.Stats = e.cfg.Stats(e.res)
	}
	return e.reportIdle(ctx, report)
}

// savedAgain returns the checkpoint that o completes, if o also announces a pause at that very step. The pause must not
// write to it, because other members may still be tidying its folder. o may be nil.
func (o *Outcome) savedAgain() *Saved {
	if o == nil || o.Kind != EntryRetry || o.MemberRows == nil || o.Saved == nil || o.Saved.Failed != "" {
		return nil
	}
	return o.Saved
}

// reportIdle sends the report of an attempt that has computed nothing, and waits for the decision.
func (e *Engine) reportIdle(ctx context.Context, report *ready) (Entry, error) {
	report.Step, report.Finite, report.Cover, report.Audit, report.Saved = e.step, true, e.cover, e.audit, e.saved
	e.addWishes(report)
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

// idle reports whether the member has computed nothing, because of a pause.
func (m *ready) idle() bool { return m.Count == paused || m.Count == dropped }

// countPaused returns the number of members that have paused.
func countPaused(members []ready) (n int) {
	for i := range members {
		if members[i].Count == paused {
			n++
		}
	}
	return n
}

// pause returns the outcome of an attempt in which at least one member is idle. Unless all have paused, they do so in
// the next attempt.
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
