package fsdp

import (
	"cmp"
	"fmt"
	"slices"

	"shoal/kernel"
)

// apply applies the log entry that ended an attempt, and prepares for the next attempt. A member that missed entries
// gets a single entry that begins a view; its Payload shows whether the member's step was committed.
func (e *Engine) apply(entry Entry) (done bool, err error) {
	if entry.Kind == EntryView && entry.View != nil && entry.View.Rank < 0 {
		return false, ErrLeft // this member had no part in anything committed since
	}
	ends := entry.Kind == EntryCommit || entry.Kind == EntryRetry || entry.Kind == EntryDone
	var o *Outcome
	if entry.Payload != nil || ends {
		if o, err = e.decode(entry.Payload); err != nil {
			return false, err
		}
		switch step, retries, _, _, _ := e.decider.next(o); {
		case o.Step == e.step && o.Attempt == e.retries:
		case !ends && step == e.step && retries == e.retries:
			o = nil // this outcome began the attempt, so it is already applied
		case !ends && o.Step >= e.step && entry.View != nil && !entry.View.holdsAny():
			return false, ErrBehind
		default:
			return false, fmt.Errorf("fsdp: the log ends step %d, attempt %d, but this member is at step %d, attempt %d",
				o.Step, o.Attempt, e.step, e.retries)
		}
	}
	return e.advance(o, entry)
}

// advance applies an attempt's outcome, which is nil if the attempt was aborted. It then prepares the next attempt with
// the view, work and fills in entry.
func (e *Engine) advance(o *Outcome, entry Entry) (done bool, err error) {
	if o != nil {
		if done, err := e.applyOutcome(o); done || err != nil {
			return done, err
		}
	}
	e.forgetFills()
	if err := e.prepareNext(entry, o != nil && o.Kind == EntryCommit); err != nil {
		return false, err
	}
	if o != nil && e.cfg.Progress != nil {
		e.cfg.Progress(o, slices.Clip(e.res.Losses), slices.Clip(e.res.StepHashes))
	}
	return false, e.dev.Sync()
}

// decode reads an outcome from the log.
func (e *Engine) decode(payload []byte) (*Outcome, error) {
	o, err := DecodeOutcome(payload)
	if err == nil {
		err = o.check(len(e.layout.Tensors))
	}
	return o, err
}

// applyOutcome applies the outcome of this member's attempt.
func (e *Engine) applyOutcome(o *Outcome) (done bool, err error) {
	if o.Saved != nil && e.cfg.Saver != nil {
		began := e.now()
		e.cfg.Saver.Finish(o.Saved)
		e.finishing = e.now() - began
	}
	if h, ok := o.Hash(); ok && (o.Step == e.cfg.Hyper.Steps || e.hashDue(o.Step)) {
		e.res.hashed(o.Step, h)
	}
	e.cover, e.audit, e.saved, e.unreported = nil, nil, nil, o.Kind == EntryCommit
	e.recordEvaluation(o)
	for i := 0; i < len(o.Told) && e.cfg.Told != nil; i++ {
		e.cfg.Told(o.Told[i])
	}
	e.checking = len(o.Notes.Claims) > 0
	e.pausing = e.pausing || o.Kind != EntryDone && o.MemberRows != nil
	switch o.Kind {
	case EntryCommit:
		e.markCommit(o.Step)
		if err := e.commit(o); err != nil {
			return false, err
		}
	case EntryRetry:
		if !o.Evaluated() {
			e.res.Retries++
		} else if e.cfg.Hyper.KeepBest && o.Best.after(o.Step) {
			e.keepBest()
		}
	case EntryDone:
		e.res.StateHash, e.res.EvalLoss = o.StateHash, o.EvalLoss
		e.res.EvalCount, e.res.Correct, e.res.MemberRows = o.EvalCount, o.Correct, o.MemberRows
		if o.EvalCount == paused {
			e.res.Paused, e.res.Saved, e.res.EvalCount = true, o.Saved, 0
		}
		e.forgetFills()
		return true, e.dev.Sync()
	}
	e.last = o
	e.step, e.retries, _, _, e.exps = e.decider.next(o)
	return false, nil
}

// prepareNext prepares for the attempt that entry begins. stepped means that the last attempt was committed.
func (e *Engine) prepareNext(entry Entry, stepped bool) error {
	if entry.View != nil {
		if err := e.changeView(entry.View); err != nil {
			return err
		}
	}
	if entry.Kind == EntryView || entry.Kind == EntryLate {
		for _, u := range e.units {
			u.fresh = false // some members may not have gathered it before the attempt ended
		}
	}
	if err := cmp.Or(e.followClaims(), e.takeAssignment(entry)); err != nil {
		return err
	}
	if e.unreported && (stepped || entry.View != nil) {
		return e.describeState()
	}
	if e.checking {
		return e.makeAudit()
	}
	return nil
}

// takeAssignment takes the next attempt's fence, work and fills from entry.
func (e *Engine) takeAssignment(entry Entry) error {
	if n := len(entry.Work); n != 0 && n != e.place.Size {
		return fmt.Errorf("fsdp: the log has work for %d members, but the view has %d", n, e.place.Size)
	}
	e.fence, e.work, e.fills = entry.Fence, entry.Work, entry.Fills
	if len(e.work) == 0 {
		e.work = make([]int64, e.place.Size)
	}
	return nil
}

// changeView switches to a new view. It rearranges the ranges held here and frees those that are no longer held.
func (e *Engine) changeView(v *View) error {
	if v.Rank < 0 {
		return ErrLeft
	}
	if err := e.usePlacement(v); err != nil {
		return err
	}
	return e.recordView(v)
}

// usePlacement gives this member the roles that it has in v.
func (e *Engine) usePlacement(v *View) error {
	p, err := newPlacement(e.layout, v)
	if err != nil {
		return err
	}
	e.place, e.rank = p, v.Rank
	for i, u := range e.units {
		e.format.forget(u)
		if err := e.rearrange(i); err != nil {
			return err
		}
		e.allocWhole(i)
	}
	e.spare.clear()
	e.dev.Trim()
	return nil
}

// recordView adds a new view to the Result.
func (e *Engine) recordView(v *View) error {
	e.res.Rank, e.owners = v.Rank, slices.Clone(v.Owner)
	e.res.Views = append(e.res.Views, ViewStart{Fence: v.Fence, Step: e.step, Size: v.Size})
	e.measureAtRest()
	return e.dev.Sync()
}

// measureAtRest records the memory in use between two steps.
func (e *Engine) measureAtRest() {
	meter := e.dev.Meter()
	e.res.Owned = e.place.owned()
	e.res.ParameterBytes = meter.Live(kernel.Parameters)
	e.res.GradientBytes = meter.Live(kernel.Gradients)
	e.res.OptimizerBytes = meter.Live(kernel.Optimizer)
	e.res.BackupBytes = meter.Live(kernel.Backups)
}

// describeState computes the state hash, makes the audit and saves this member's part of a checkpoint, whichever of
// these are due. The next Ready reports the results. It runs again in a new view, since the owners have changed.
func (e *Engine) describeState() error {
	e.cover, e.audit, e.saved = nil, nil, nil
	began := e.now()
	resumed := e.cfg.Resume != nil && e.step == e.cfg.Resume.Step
	save := e.saveDue() && !resumed
	if save || resumed || !e.trains() || e.hashDue(e.step) {
		var err error
		if e.cover, err = e.hashOwned(); err != nil {
			return err
		}
	}
	if save || e.step > 0 && e.cfg.AuditEvery > 0 && e.step%e.cfg.AuditEvery == 0 {
		if err := e.makeAudit(); err != nil {
			return err
		}
	}
	if save {
		e.save()
		e.saved.Took = e.now() - began + e.finishing
	}
	return nil
}

// hashDue reports whether the state hash is recorded after this many steps.
func (e *Engine) hashDue(step int) bool {
	return step > 0 && e.cfg.Hyper.HashEvery > 0 && step%e.cfg.Hyper.HashEvery == 0
}
