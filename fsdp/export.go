package fsdp

import (
	"errors"
	"fmt"
	"slices"

	"shoal/kernel"
)

// export gathers the float32 master parameters for the members that want the final model. It works unit by unit, so
// that nobody needs room for the whole model.
func (a *attempt) export() error {
	if !a.e.place.Exporting {
		return nil
	}
	a.e.dev.Trim() // the root unit is put together on the host
	for i := range a.e.units {
		if err := a.exportUnit(i); err != nil {
			return err
		}
	}
	return nil
}

func (a *attempt) exportUnit(unit int) (err error) {
	e := a.e
	u, takes := e.units[unit], make([]bool, e.place.Size)
	for r, whole := range e.place.units[unit].whole {
		takes[r] = !whole && (e.place.Keepers == nil || slices.Contains(e.place.Keepers, r))
	}
	var data []byte // the unit's flat vector
	if e.exports() {
		data = e.lend(kernel.Gathered, 4*u.Len)
		defer e.spare.give(data)
		defer e.dev.Meter().Add(kernel.Gathered, -int64(len(data)))
	}
	for i := 0; i < e.layout.slices(unit) && slices.Contains(takes, true); i++ {
		if err := a.exportSlice(e.layout.slice(unit, i), takes, data); err != nil {
			return err
		}
	}
	if err := a.reclaim(&a.giving, 0); err != nil || !e.exports() {
		return err
	}
	for _, h := range u.holdings() {
		e.eachFinal(h, func(off, _ int, p kernel.Buffer) {
			if h == u.own || !takes[e.rank] {
				err = errors.Join(err, e.dev.Download(data[4*off:][:4*p.Len], p))
			}
		})
	}
	if err != nil {
		return err
	}
	return e.exportTensors(u, data)
}

// exportSlice sends this member's share of a slice to those that take it. It puts what arrives in data, unless that is
// nil.
func (a *attempt) exportSlice(s slice, takes []bool, data []byte) (err error) {
	e := a.e
	u, p := e.units[s.unit], &e.place.units[s.unit]
	staging, mine, parts := e.stage(s, takes[e.rank], 4)
	share := s.in(u.own.p.Len)
	e.eachFinal(u.own, func(_, at int, b kernel.Buffer) {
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
		return interrupted{fmt.Errorf("fsdp: gather unit %s for the final model: %w", u.Name, err)}
	}
	if takes[e.rank] && data != nil {
		for r, part := range parts {
			s.each(p.owned[r], p.all[r], func(off, n, at int) { copy(data[4*off:], part[4*at:][:4*n]) })
		}
		e.peers.Untimed()
	}
	return a.reclaim(&a.giving, 1)
}

// eachFinal calls f with the final model's parameters for each run of h: those of the best step, if one is kept. It
// also passes the run's offsets in the unit and in the holding.
func (e *Engine) eachFinal(h *holding, f func(off, at int, p kernel.Buffer)) {
	at := 0
	for _, r := range h.runs {
		from := h.p
		if e.cfg.Hyper.KeepBest && e.res.Best != nil && at < h.trained {
			from = h.best
		}
		f(r.off, at, from.Slice(at, r.n))
		at += r.n
	}
}

// exports reports whether this member wants the final parameters.
func (e *Engine) exports() bool { return e.cfg.Export != nil && !e.place.Spared }

// exportTensors calls Config.Export for each tensor of a unit. data holds the unit's flat vector.
func (e *Engine) exportTensors(u *unit, data []byte) error {
	for _, s := range u.Spans {
		if err := e.cfg.Export(s.Param, kernel.Floats(data[4*s.Off:4*(s.Off+s.N)])); err != nil {
			return fmt.Errorf("fsdp: export %s: %w", s.Param.Name, err)
		}
		e.peers.Untimed()
	}
	return nil
}
