package fsdp

import (
	"fmt"
	"slices"
	"sync"

	"shoal/kernel"
)

// holding is the state of a part of a unit: its parameters (p), AdamW state (m, v) and this step's gradient sum (acc).
// The part consists of runs of consecutive elements, which are stored back to back in p, trained ones first. m, v and
// acc contain only the trained runs.
type holding struct {
	runs    []run
	trained int // elements that are trained
	p, m, v kernel.Buffer
	best    kernel.Buffer // with Hyper.KeepBest: the trained runs of p at the best step
	acc     []int32
	class   kernel.Class // how acc is metered
}

// state returns the buffer that holds s.
func (h *holding) state(s State) kernel.Buffer {
	return [...]kernel.Buffer{Params: h.p, AdamM: h.m, AdamV: h.v, BestParams: h.best}[s]
}

// unit is one unit's state on this member.
type unit struct {
	UnitLayout
	own    *holding   // the ranges that this member owns
	backup *holding   // the ranges that it backs up
	fills  []*filling // the ranges that it will back up once this attempt is committed

	whole  kernel.Buffer // under zero1 and zero2: all parameters, as Config.ParamType
	fresh  bool          // whole is up to date
	others []byte        // under zero1: room for the gradients of other owners' ranges

	mu    sync.Mutex
	given map[int][]byte // by rank: local sums not yet added to own.acc, see float

	full  kernel.Buffer // the whole unit, F32, while it is gathered
	work  kernel.Buffer // the local sum of the gradient, during the backward pass
	added bool          // work is own.acc itself
}

// holdings returns this member's state of the unit.
func (u *unit) holdings() []*holding { return []*holding{u.own, u.backup} }

// classes says how to meter a holding's parameters, AdamW state and gradients.
type classes struct{ p, mv, acc kernel.Class }

var (
	ownClasses    = classes{kernel.Parameters, kernel.Optimizer, kernel.Gradients}
	backupClasses = classes{kernel.Backups, kernel.Backups, kernel.Backups}
)

// newHolding allocates memory for the state of runs.
func (e *Engine) newHolding(u *UnitLayout, runs []run, c classes) *holding {
	h := &holding{runs: runs, class: c.acc}
	n := 0
	for _, r := range runs {
		if n += r.n; r.off < u.Trained {
			h.trained += r.n
		}
	}
	h.p = e.dev.Alloc(c.p, kernel.F32, n)
	h.m = e.dev.Alloc(c.mv, kernel.F32, h.trained)
	h.v = e.dev.Alloc(c.mv, kernel.F32, h.trained)
	if e.cfg.Hyper.KeepBest {
		h.best = e.dev.Alloc(c.mv, kernel.F32, h.trained)
	}
	h.acc = make([]int32, h.trained)
	e.dev.Meter().Add(h.class, int64(4*h.trained))
	return h
}

func (e *Engine) freeHolding(h *holding) {
	e.dev.Free(h.p)
	e.dev.Free(h.m)
	e.dev.Free(h.v)
	e.dev.Free(h.best)
	e.dev.Meter().Add(h.class, -int64(4*len(h.acc)))
	h.acc = nil
}

// find converts an offset in the unit to an index in h.p. n is the number of elements from there to the end of the run,
// or 0 if h doesn't hold that offset.
func (h *holding) find(off int) (at, n int) {
	for _, r := range h.runs {
		if r.off <= off && off < r.off+r.n {
			return at + off - r.off, r.off + r.n - off
		}
		at += r.n
	}
	return 0, 0
}

// each calls f for each piece of a tensor that h holds. It passes the tensor's span, the piece's offset in the unit,
// its length, and its index in h.p.
func (h *holding) each(u *UnitLayout, f func(s Span, off, n, at int)) {
	at := 0
	for _, r := range h.runs {
		u.within(r.off, r.off+r.n, func(s Span, off, n int) { f(s, off, n, at+off-r.off) })
		at += r.n
	}
}

// rearrange makes the holdings of unit i match the placement. All the ranges must already be here, in any role.
func (e *Engine) rearrange(i int) error {
	u := e.units[i]
	old := u.holdings()
	for _, f := range u.fills {
		old = append(old, f.h)
	}
	own, err := e.buildHolding(u, old, e.place.units[i].owned[e.rank], ownClasses)
	if err != nil {
		return err
	}
	backed := e.place.runs(i, func(k int) bool { return e.place.backs(k, e.rank) })
	backup, err := e.buildHolding(u, old, backed, backupClasses)
	if err != nil {
		return err
	}
	u.own, u.backup, u.fills = own, backup, nil
	for _, h := range old {
		if h != own && h != backup {
			e.freeHolding(h)
		}
	}
	return nil
}

// buildHolding returns a holding of runs, copied from the old holdings without their gradients. It reuses an old
// holding that already matches.
func (e *Engine) buildHolding(u *unit, old []*holding, runs []run, c classes) (*holding, error) {
	for _, h := range old {
		if slices.Equal(h.runs, runs) && h.class == c.acc {
			return h, nil
		}
	}
	h := e.newHolding(&u.UnitLayout, runs, c)
	at := 0
	for _, r := range runs {
		for done := 0; done < r.n; {
			n, from, src := 0, 0, (*holding)(nil)
			for _, o := range old {
				if from, n = o.find(r.off + done); n > 0 {
					src = o
					break
				}
			}
			if src == nil {
				e.freeHolding(h)
				return nil, fmt.Errorf("fsdp: step %d: this member lacks elements %d to %d of unit %s, which the log says it holds",
					e.step, r.off+done, r.off+r.n, u.Name)
			}
			n = min(n, r.n-done)
			for _, s := range e.cfg.Hyper.states(r.off >= u.Trained) {
				e.dev.Copy(h.state(s).Slice(at+done, n), src.state(s).Slice(from, n))
			}
			done += n
		}
		at += r.n
	}
	return h, nil
}

// allocWhole reallocates the unsharded buffers that the strategy keeps for unit i.
func (e *Engine) allocWhole(i int) {
	u := e.units[i]
	kept := strategies[e.cfg.Strategy]
	e.dev.Free(u.whole)
	u.whole, u.fresh = kernel.Buffer{}, false
	e.dev.Meter().Add(kernel.Gradients, -int64(len(u.others)))
	u.others = nil
	if e.place.Size == 1 {
		return
	}
	if kept.params {
		u.whole = e.dev.Alloc(kernel.Parameters, e.cfg.ParamType, u.Len)
	}
	if kept.gradients {
		u.others = make([]byte, 4*(u.Trained-u.own.trained))
		e.dev.Meter().Add(kernel.Gradients, int64(len(u.others)))
	}
}
