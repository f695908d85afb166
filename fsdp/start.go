package fsdp

import (
	"fmt"
	"slices"

	"shoal/kernel"
	"shoal/kernel/ref"
	"shoal/model"
)

// start sets up this member's state from the initial parameters or from a checkpoint. A member that joins a run under
// way starts with nothing.
func (e *Engine) start() error {
	c := &e.cfg
	if r := c.Resume; r != nil {
		if err := r.Position.check(&c.Hyper, len(e.layout.Tensors)); err != nil {
			return err
		}
		e.decider.Start, e.res.Best = &r.Position, r.Best
	}
	var last *Outcome
	if c.Start.Payload != nil {
		var err error
		if last, err = e.decode(c.Start.Payload); err != nil {
			return err
		}
		e.res.RunSamples, e.res.Missed = last.Total, last.Total
	}
	e.last = last
	e.loadHistory(last)
	first, _, _, _, _ := e.decider.next(nil)
	e.step, e.retries, _, _, e.exps = e.decider.next(last)
	if e.step > c.Hyper.Steps || last != nil && last.Kind == EntryDone {
		return fmt.Errorf("fsdp: the run is over")
	}
	e.unreported = last == nil || last.Kind == EntryCommit
	e.pausing = last != nil && last.MemberRows != nil
	return e.enter(c.Start.View, e.step == first)
}

// loadHistory puts the losses, hashes and evaluations of earlier steps into the Result.
func (e *Engine) loadHistory(last *Outcome) {
	losses, hashes, evaluations := e.cfg.Losses, e.cfg.StepHashes, e.cfg.Evaluations
	if r := e.cfg.Resume; r != nil && losses == nil {
		losses, hashes, evaluations = r.Losses, r.StepHashes, r.Evaluations
	}
	// Clip, so that appending never writes to the caller's arrays.
	e.res.Losses, e.res.StepHashes, e.res.Evaluations = slices.Clip(losses), slices.Clip(hashes), slices.Clip(evaluations)
	e.cfg.Losses, e.cfg.StepHashes, e.cfg.Evaluations = nil, nil, nil
	if last == nil {
		return
	}
	e.recordEvaluation(last)
	if h, ok := last.Hash(); ok && e.hashDue(last.Step) {
		e.res.hashed(last.Step, h)
	}
}

// enter begins the first view. made == true means that nothing has been committed yet, so this member initializes its
// ranges itself.
func (e *Engine) enter(v *View, made bool) error {
	if v.Rank < 0 {
		return ErrLeft
	}
	p, err := newPlacement(e.layout, v)
	if err != nil {
		return err
	}
	e.place, e.rank = p, v.Rank
	for i, u := range e.units {
		u.own = e.newHolding(&u.UnitLayout, p.units[i].owned[e.rank], ownClasses)
		u.backup = e.newHolding(&u.UnitLayout, p.runs(i, func(k int) bool { return p.backs(k, e.rank) }), backupClasses)
		for _, h := range u.holdings() {
			if !made && len(h.runs) > 0 {
				return fmt.Errorf("fsdp: this member joins at step %d, and the log says that it holds a part of unit %s",
					e.step, u.Name)
			}
			if err := e.initHolding(u, h); err != nil {
				return err
			}
		}
		e.allocWhole(i)
	}
	if err := e.takeAssignment(e.cfg.Start); err != nil {
		return err
	}
	if err := e.recordView(v); err != nil {
		return err
	}
	if e.unreported {
		return e.describeState()
	}
	return e.followClaims()
}

// initHolding writes the initial state of a holding, one chunk at a time.
func (e *Engine) initHolding(u *unit, h *holding) (err error) {
	for _, s := range e.cfg.Hyper.states(false)[AdamM:] {
		e.dev.Zero(h.state(s))
	}
	chunk := make([]float32, min(h.p.Len, 1<<16))
	h.each(&u.UnitLayout, func(s Span, off, n, at int) {
		for done := 0; done < n && err == nil; done += len(chunk) {
			c := chunk[:min(len(chunk), n-done)]
			if e.cfg.Resume != nil {
				err = e.cfg.Resume.Read(Params, s.Param.Name, off-s.Off+done, c)
			} else if e.cfg.Initial != nil {
				err = e.cfg.Initial(s.Param.Name, off-s.Off+done, c)
			} else {
				InitialValues(s.Param, e.cfg.Hyper.Seed, off-s.Off+done, c)
			}
			e.dev.Upload(h.p.Slice(at+done, len(c)), kernel.Bytes(c))
		}
	})
	if err == nil && e.cfg.Resume != nil {
		err = e.loadState(u, h)
	}
	return err
}

// InitialValues fills dst with the values that a tensor has in a new run with this seed, starting at element first.
func InitialValues(p model.Param, seed uint64, first int, dst []float32) {
	init, key := p.Init, ref.Hash64(seed, p.Name)
	switch init.Kind {
	case model.Zeros:
		clear(dst)
	case model.Ones:
		for i := range dst {
			dst[i] = 1
		}
	case model.Uniform:
		ref.FillUniform(dst, key, first, init.A)
	case model.Normal:
		ref.FillNormal(dst, key, first, init.A)
	}
}
