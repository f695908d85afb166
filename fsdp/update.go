package fsdp

import "shoal/kernel"

// commit updates every range held here. That includes ranges filled during the attempt, which this member holds from
// now on.
func (e *Engine) commit(o *Outcome) error {
	e.at(PhaseCommit, -1)
	if err := e.attempt.checkSums(); err != nil {
		return err
	}
	for _, u := range e.units {
		for _, f := range u.fills {
			e.loadFill(f)
		}
	}
	if o.Skipped {
		e.res.Skipped++
	} else if err := e.update(o); err != nil {
		return err
	}
	e.res.Samples += e.computed
	if e.computed > 0 {
		e.res.Computed++
	}
	if e.cfg.Computed != nil {
		e.cfg.Computed(e.computed)
	}
	e.credit(o)
	e.res.RunSamples = o.Total
	e.res.Losses = append(e.res.Losses, o.Loss)
	e.place.fill(e.attempt.fills)
	filled := false
	for i, u := range e.units {
		if len(u.fills) > 0 {
			if err := e.rearrange(i); err != nil {
				return err
			}
			filled = true
		}
	}
	if filled {
		e.dev.Trim()
	}
	e.measureAtRest()
	return nil
}

// update applies AdamW to every range held here. This makes unsharded copies of the parameters stale.
func (e *Engine) update(o *Outcome) error {
	before := e.watch.turn(&e.watch.times.Update, e.now())
	defer func() { e.watch.turn(before, e.now()) }()
	for i, u := range e.units {
		e.at(PhaseUpdate, i)
		s := e.startSpan(TraceUpdate, i)
		u.fresh = false
		for _, h := range u.holdings() {
			e.updateHolding(o, u, h)
		}
		for _, f := range u.fills {
			e.updateHolding(o, u, f.h)
		}
		e.endSpan(s)
	}
	return e.dev.Sync()
}

func (e *Engine) updateHolding(o *Outcome, u *unit, h *holding) {
	if h.trained == 0 {
		return
	}
	hyper := e.cfg.Hyper
	q := e.onDevice(h.acc)
	h.each(&u.UnitLayout, func(s Span, _, n, at int) {
		if s.Frozen {
			return
		}
		a := kernel.AdamW{LR: o.LR, Beta1: float32(hyper.Beta1), Beta2: float32(hyper.Beta2), Eps: float32(hyper.Eps),
			C1: o.C1, C2: o.C2}
		a.Scale = e.format.factor(o, s.Tensor)
		if s.Param.Decay {
			a.Decay = o.Decay
		}
		e.dev.AdamW(h.p.Slice(at, n), h.m.Slice(at, n), h.v.Slice(at, n), q.Slice(at, n), a)
	})
	e.dev.Free(q)
}
