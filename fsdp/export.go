package fsdp

import (
	"errors"
	"fmt"
	"slices"

	"shoal/kernel"
)

// export hands the final model to the members that want it.
func (a *attempt) export() error {
	e := a.e
	to := slices.Clone(e.shownTo())
	for r := range e.place.Size {
		if e.place.Exporting && (e.place.Keepers == nil || slices.Contains(e.place.Keepers, r)) {
			to = append(to, r)
		}
	}
	if len(to) == 0 {
		return nil
	}
	return a.handOut(to, true)
}

// handOut gathers the float32 master parameters for some ranks: the final ones, or else the current ones. It works unit
// by unit, so that nobody needs room for the whole model.
func (a *attempt) handOut(to []int, final bool) error {
	e, began := a.e, a.e.now()
	e.dev.Trim() // the root unit is put together on the host
	x := handout{to: to, exports: final && e.exports(), views: e.views() && slices.Contains(to, e.rank),
		best: final && e.cfg.Hyper.KeepBest && e.res.Best != nil}
	for i := range e.units {
		if err := a.exportUnit(i, x); err != nil {
			return err
		}
	}
	if !x.views {
		return nil
	}
	step, took := e.step, e.now()-began
	if x.best {
		step = e.res.Best.Step
	}
	if x.exports { // it would have taken as long without a Viewer
		took = 0
	}
	e.cfg.Viewer.Look(a.ctx, step, final, took.Seconds())
	return nil
}

// A handout says who gets which parameters.
type handout struct {
	to             []int // ranks
	exports, views bool  // this member passes them to Config.Export, and to Config.Viewer
	best           bool  // they are those of the best step
}

func (a *attempt) exportUnit(unit int, x handout) (err error) {
	e := a.e
	u, takes := e.units[unit], make([]bool, e.place.Size)
	for r, whole := range e.place.units[unit].whole {
		takes[r] = !whole && slices.Contains(x.to, r)
	}
	var data []byte // the unit's flat vector
	if x.exports || x.views {
		data = e.lend(kernel.Gathered, 4*u.Len)
		defer e.spare.give(data)
		defer e.dev.Meter().Add(kernel.Gathered, -int64(len(data)))
	}
	for i := 0; i < e.layout.slices(unit) && slices.Contains(takes, true); i++ {
		if err := a.exportSlice(e.layout.slice(unit, i), takes, x.best, data); err != nil {
			return err
		}
	}
	if err := a.reclaim(&a.giving, 0); err != nil || !x.exports && !x.views {
		return err
	}
	for _, h := range u.holdings() {
		eachRun(h, x.best, func(off, _ int, p kernel.Buffer) {
			if h == u.own || !takes[e.rank] {
				err = errors.Join(err, e.dev.Download(data[4*off:][:4*p.Len], p))
			}
		})
	}
	if err != nil {
		return err
	}
	return e.exportTensors(u, x, data)
}

// exportSlice sends this member's share of a slice to those that take it. It puts what arrives in data, unless that is
// nil.
func (a *attempt) exportSlice(s slice, takes []bool, best bool, data []byte) (err error) {
	e := a.e
	u, p := e.units[s.unit], &e.place.units[s.unit]
	staging, mine, parts := e.stage(s, takes[e.rank], 4)
	share := s.in(u.own.p.Len)
	eachRun(u.own, best, func(_, at int, b kernel.Buffer) {
		if lo, hi := max(at, share.off), min(at+b.Len, share.off+share.n); lo < hi {
			err = errors.Join(err, e.dev.Download(mine[4*(lo-share.off):][:4*(hi-lo)], b.Slice(lo-at, hi-lo)))
		}
	})
	if err != nil {
		return err
	}
	a.tag++
	wait, given := e.peers.AllGather(a.ctx, a.tag, 4, mine, takes, parts)
	a.giving = append(a.giving, lent{staging, kernel.Gathered, given})
	if err := wait(); err != nil {
		return interrupted{fmt.Errorf("fsdp: gather unit %s to hand out the model: %w", u.Name, err)}
	}
	if takes[e.rank] && data != nil {
		for r, part := range parts {
			s.each(p.owned[r], p.all[r], func(off, n, at int) { copy(data[4*off:], part[4*at:][:4*n]) })
		}
		e.peers.Untimed()
	}
	return a.reclaim(&a.giving, 1)
}

// eachRun calls f with the parameters of each run of h: the current ones, or those of the best step. It also passes the
// run's offsets in the unit and in the holding.
func eachRun(h *holding, best bool, f func(off, at int, p kernel.Buffer)) {
	at := 0
	for _, r := range h.runs {
		from := h.p
		if best && at < h.trained {
			from = h.best
		}
		f(r.off, at, from.Slice(at, r.n))
		at += r.n
	}
}

// exports reports whether this member wants the final parameters.
func (e *Engine) exports() bool { return e.cfg.Export != nil && !e.place.Spared }

// exportTensors passes on each tensor of a unit. data holds the unit's flat vector.
func (e *Engine) exportTensors(u *unit, x handout, data []byte) error {
	for _, s := range u.Spans {
		values := kernel.Floats(data[4*s.Off : 4*(s.Off+s.N)])
		if x.views {
			e.cfg.Viewer.Add(s.Param, values)
		}
		if x.exports {
			if err := e.cfg.Export(s.Param, values); err != nil {
				return fmt.Errorf("fsdp: export %s: %w", s.Param.Name, err)
			}
		}
		e.peers.Untimed()
	}
	return nil
}
