package fsdp

import (
	"errors"
	"fmt"

	"shoal/kernel"
)

// export gathers the float32 master parameters for the members that want the final model. It works unit by unit, so
// that nobody needs room for the whole model.
func (a *attempt) export() error {
	if !a.e.place.Exporting {
		return nil
	}
	for i := range a.e.units {
		if err := a.exportUnit(i); err != nil {
			return err
		}
	}
	return nil
}

func (a *attempt) exportUnit(unit int) error {
	e := a.e
	u := e.units[unit]
	if e.place.units[unit].everywhere {
		return e.exportWhole(unit, nil, true)
	}
	staging := e.lend(kernel.Gathered, 4*u.Len)
	parts := e.staged(unit, staging, 4)
	var err error
	e.eachFinal(u.own, func(_, at int, p kernel.Buffer) {
		err = errors.Join(err, e.dev.Download(parts[e.rank][4*at:][:4*p.Len], p))
	})
	if err != nil {
		return err
	}
	a.tag++
	wait, given := e.peers.AllGather(a.ctx, a.tag, 4, parts[e.rank], nil, parts)
	a.giving = append(a.giving, lent{staging, kernel.Gathered, given})
	if err := wait(); err != nil {
		return interrupted{fmt.Errorf("fsdp: gather unit %s for the final model: %w", u.Name, err)}
	}
	if err := e.exportWhole(unit, staging, false); err != nil {
		return err
	}
	return a.reclaim(&a.giving, 0)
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

// exportWhole puts a unit's parameters in order and passes them to Config.Export.
func (e *Engine) exportWhole(unit int, staging []byte, everywhere bool) error {
	if !e.exports() {
		return nil
	}
	u := e.units[unit]
	t := e.dev.Alloc(kernel.Gathered, kernel.F32, u.Len)
	defer e.dev.Free(t)
	if everywhere {
		for _, h := range u.holdings() {
			e.eachFinal(h, func(off, _ int, p kernel.Buffer) { e.dev.Copy(t.Slice(off, p.Len), p) })
		}
	} else {
		e.unstage(t, unit, staging, 4)
	}
	data := e.lend(kernel.Gathered, 4*u.Len) // staging may still be on its way to others
	defer e.spare.give(data)
	defer e.dev.Meter().Add(kernel.Gathered, -int64(len(data)))
	if err := e.dev.Download(data, t); err != nil {
		return err
	}
	return e.exportTensors(u, data)
}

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
