package fsdp

import (
	"fmt"
	"slices"

	"shoal/kernel"
)

// gathering is an all-gather in flight.
type gathering struct {
	slice
	parts [][]byte // by rank: the slice in wire format, local shard included; nil if nothing has to arrive
	wait  func() error
}

// startSchedule requests the first units of a schedule, so that they travel while the samples are read. shares
// says who computes in it.
func (a *attempt) startSchedule(sched schedule, shares []Share) {
	a.inflight, a.planned, a.takes = nil, 0, make([]bool, len(shares))
	for r, s := range shares {
		a.takes[r] = !s.idle()
	}
	if a.takes[a.e.rank] {
		a.e.at(PhaseGather, sched.gathers[0])
		a.prefetch(sched)
	}
}

// finishSchedule waits until the other members have received all of this member's shards.
func (a *attempt) finishSchedule() error {
	defer a.e.endSpan(a.e.startSpan(TraceWait, -1))
	return a.reclaim(&a.giving, 0)
}

// gather waits until the whole unit is on the device, and prefetches the next units. A member with no microbatches only
// sends its shard.
func (a *attempt) gather(sched schedule, unit int) error {
	e := a.e
	u := e.units[unit]
	if !u.full.None() {
		return nil
	}
	idle := !a.takes[e.rank]
	if idle && (a.planned == len(sched.gathers) || sched.gathers[a.planned] != unit) {
		return nil
	}
	if !idle && a.planned == len(a.inflight) { // the first unit: startSchedule has announced its Point
		e.peers.SetPhase(PhaseGather, unit)
	} else {
		e.at(PhaseGather, unit)
	}
	for range e.layout.slices(unit) {
		if err := a.gatherSlice(sched, unit); err != nil {
			return err
		}
	}
	return nil
}

// gatherSlice is gather for a unit's next slice.
func (a *attempt) gatherSlice(sched schedule, unit int) error {
	e := a.e
	if !a.takes[e.rank] {
		a.startGather(sched)
		a.inflight = nil
		defer e.endSpan(e.startSpan(TraceWait, unit))
		return a.waitForRoom(&a.giving, e.window.giving)
	}
	a.prefetch(sched)
	if len(a.inflight) == 0 || a.inflight[0].unit != unit {
		return fmt.Errorf("fsdp: unit %s is used before it is gathered", e.units[unit].Name)
	}
	g := a.inflight[0]
	if err := a.await(g); err != nil {
		return err
	}
	a.inflight = a.inflight[1:]
	s := e.startSpan(TraceUnpack, g.unit)
	a.assemble(g)
	e.endSpan(s)
	a.prefetch(sched)
	return nil
}

// await waits until the slice has arrived and this member's outgoing shards are within their limit.
func (a *attempt) await(g *gathering) error {
	e := a.e
	defer e.endSpan(e.startSpan(TraceWait, g.unit))
	if err := g.wait(); err != nil {
		return interrupted{fmt.Errorf("fsdp: gather unit %s at step %d: %w", e.units[g.unit].Name, e.step, err)}
	}
	return a.waitForRoom(&a.giving, e.window.giving)
}

// prefetch starts gathering the next units to keep the network busy: as many as the window has, or more while they fit
// in a.ahead bytes. It stops at a unit that is already in flight, because whether that unit must be sent again is only
// known once it has arrived.
func (a *attempt) prefetch(sched schedule) {
	for a.planned < len(sched.gathers) {
		s := a.next(sched)
		if len(a.inflight) >= a.e.window.ahead && bytesOf(a.giving)+a.wireBytes(s) > a.ahead {
			return
		}
		if slices.ContainsFunc(a.inflight, func(g *gathering) bool { return g.slice == s }) {
			return
		}
		a.startGather(sched)
	}
}

// next returns the next slice to gather. The schedule lists a unit once for each of its slices.
func (a *attempt) next(sched schedule) slice {
	s := a.e.layout.slice(sched.gathers[a.planned], 0)
	if s.of > 1 {
		s.i = a.planned - slices.Index(sched.gathers, s.unit)
	}
	return s
}

// wireBytes returns about the size of a slice's parameters in wire format.
func (a *attempt) wireBytes(s slice) int64 {
	return int64(a.e.units[s.unit].Len * a.e.cfg.ParamType.Size() / s.of)
}

// startGather starts gathering the next slice of the schedule. It goes to the members that compute and don't hold all
// of its unit. Nothing is sent if everybody still has a fresh copy.
func (a *attempt) startGather(sched schedule) {
	if a.planned == len(sched.gathers) {
		return
	}
	g := &gathering{slice: a.next(sched), wait: func() error { return nil }}
	a.planned++
	a.lacking = a.lacking[:0]
	for r, whole := range a.e.place.units[g.unit].whole {
		a.lacking = append(a.lacking, a.takes[r] && !whole)
	}
	if slices.Contains(a.lacking, true) && !a.e.units[g.unit].fresh {
		a.gatherShards(g, slices.Clone(a.lacking))
	}
	a.inflight = append(a.inflight, g)
}

// gatherShards starts the all-gather of a slice's parameters.
func (a *attempt) gatherShards(g *gathering, takes []bool) {
	e := a.e
	defer e.endSpan(e.startSpan(TracePack, g.unit))
	width, own := e.cfg.ParamType.Size(), e.units[g.unit].own.p
	staging, mine, parts := e.stage(g.slice, takes[e.rank], width)
	if takes[e.rank] {
		g.parts = parts
	}
	share := g.in(own.Len)
	if own = own.Slice(share.off, share.n); e.cfg.ParamType == kernel.BF16 {
		t := e.dev.Alloc(kernel.Parameters, kernel.BF16, own.Len)
		e.dev.ToBF16(t, own)
		e.dev.Download(mine, t)
		e.dev.Free(t)
	} else {
		e.dev.Download(mine, own)
	}
	start := e.now()
	a.tag++
	wait, given := e.peers.AllGather(a.ctx, a.tag, width, mine, takes, parts)
	g.wait = e.traced(TraceGather, g.unit, start, wait)
	a.giving = append(a.giving, lent{staging, kernel.Gathered, given})
}

// stage lends the memory for an all-gather of a slice, and divides it among the ranks. A member that takes nothing only
// needs its own part.
func (e *Engine) stage(s slice, takes bool, width int) (staging, mine []byte, parts [][]byte) {
	all, size := e.place.units[s.unit].all, 0
	parts = make([][]byte, len(all))
	if !takes {
		staging = e.lend(kernel.Gathered, s.in(all[e.rank]).n*width)
		return staging, staging, parts
	}
	for _, n := range all {
		size += s.in(n).n * width
	}
	staging = e.lend(kernel.Gathered, size)
	for r, room := 0, staging; r < len(all); r++ {
		n := s.in(all[r]).n * width
		parts[r], room = room[:n:n], room[n:]
	}
	return staging, parts[e.rank], parts
}

// assemble converts a gathered slice to the float32 that the stages use. If nothing had to be received, it rounds the
// local parameters in the same way.
func (a *attempt) assemble(g *gathering) {
	e := a.e
	u, p, width := e.units[g.unit], &e.place.units[g.unit], e.cfg.ParamType.Size()
	if e.inPlace(u) {
		u.full = u.own.p
		return
	}
	if g.i == 0 {
		u.full = e.dev.Alloc(kernel.Gathered, kernel.F32, u.Len)
	}
	switch {
	case g.parts != nil:
		a.inspect(g)
		for r, part := range g.parts {
			g.each(p.owned[r], p.all[r], func(off, n, at int) {
				e.fillFull(u, off, n, func(t kernel.Buffer) { e.dev.Upload(t, part[at*width:][:n*width]) })
			})
		}
	case !u.fresh:
		for _, h := range u.holdings() {
			g.each(h.runs, h.p.Len, func(off, n, at int) {
				from, round := h.p.Slice(g.in(h.p.Len).off+at, n), e.dev.Copy
				if e.cfg.ParamType == kernel.BF16 {
					round = e.dev.ToBF16
				}
				e.fillFull(u, off, n, func(t kernel.Buffer) { round(t, from) })
			})
		}
	case g.last():
		e.widen(u.full, u.whole)
	}
	u.fresh = u.fresh || g.last() && !u.whole.None() && !slices.Contains(a.takes, false)
}

// fillFull lets fill write n of a unit's parameters in wire format, and puts them into u.full at off.
func (e *Engine) fillFull(u *unit, off, n int, fill func(t kernel.Buffer)) {
	switch full := u.full.Slice(off, n); {
	case !u.whole.None():
		fill(u.whole.Slice(off, n))
		e.widen(full, u.whole.Slice(off, n))
	case e.cfg.ParamType == kernel.F32:
		fill(full)
	default:
		t := e.dev.Alloc(kernel.Gathered, kernel.BF16, n)
		fill(t)
		e.widen(full, t)
		e.dev.Free(t)
	}
}

// widen converts parameters from their wire format to float32.
func (e *Engine) widen(dst, src kernel.Buffer) {
	if e.cfg.ParamType == kernel.BF16 {
		e.dev.FromBF16(dst, src)
	} else {
		e.dev.Copy(dst, src)
	}
}

// inPlace reports whether the stages can use this member's master copy of a unit directly.
func (e *Engine) inPlace(u *unit) bool {
	return e.cfg.ParamType == kernel.F32 && !e.cfg.Offload && u.whole.None() && slices.Equal(u.own.runs, []run{{0, u.Len}})
}

// release frees a gathered unit.
func (e *Engine) release(unit int) {
	u := e.units[unit]
	if !e.inPlace(u) {
		e.dev.Free(u.full)
	}
	u.full = kernel.Buffer{}
}

// elements counts the elements of a stage's tensors. If trained is set, it skips frozen and base tensors.
func (e *Engine) elements(stage int, trained bool) (n int) {
	if !trained {
		n = baseElements(e.stages[stage])
	}
	for _, t := range e.layout.stages[stage] {
		if s := e.units[e.stages[stage].Unit].span(t); !trained || !s.Frozen {
			n += s.N
		}
	}
	return n
}
