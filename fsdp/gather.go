package fsdp

import (
	"fmt"
	"slices"

	"shoal/kernel"
)

// gathering is an all-gather in flight.
type gathering struct {
	unit    int
	staging []byte // the whole unit in wire format, local shard included; nil if nothing has to arrive
	wait    func() error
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
	if idle {
		a.startGather(sched)
		a.inflight = nil
		defer e.endSpan(e.startSpan(TraceWait, unit))
		return a.waitForRoom(&a.giving, maxGiving)
	}
	a.prefetch(sched)
	if len(a.inflight) == 0 || a.inflight[0].unit != unit {
		return fmt.Errorf("fsdp: unit %s is used before it is gathered", u.Name)
	}
	g := a.inflight[0]
	if err := a.await(g); err != nil {
		return err
	}
	a.inflight = a.inflight[1:]
	a.unpack(g)
	a.prefetch(sched)
	return nil
}

// await waits until the whole unit has arrived and this member's outgoing shards are within their limit.
func (a *attempt) await(g *gathering) error {
	e := a.e
	defer e.endSpan(e.startSpan(TraceWait, g.unit))
	if err := g.wait(); err != nil {
		return interrupted{fmt.Errorf("fsdp: gather unit %s at step %d: %w", e.units[g.unit].Name, e.step, err)}
	}
	return a.waitForRoom(&a.giving, maxGiving)
}

// prefetch starts gathering the next units to keep the network busy: minAhead of them, or more while they fit in
// a.ahead bytes. It stops at a unit that is already in flight, because whether that unit must be sent again is only
// known once it has arrived.
func (a *attempt) prefetch(sched schedule) {
	for a.planned < len(sched.gathers) {
		unit := sched.gathers[a.planned]
		if len(a.inflight) >= minAhead && bytesOf(a.giving)+a.wireBytes(unit) > a.ahead {
			return
		}
		if slices.ContainsFunc(a.inflight, func(g *gathering) bool { return g.unit == unit }) {
			return
		}
		a.startGather(sched)
	}
}

// wireBytes returns the size of a unit's parameters in wire format.
func (a *attempt) wireBytes(unit int) int64 {
	return int64(a.e.units[unit].Len * a.e.cfg.ParamType.Size())
}

// startGather starts gathering the next unit of the schedule. The unit goes to the members that compute and don't hold
// all of it. Nothing is sent if everybody still has a fresh copy.
func (a *attempt) startGather(sched schedule) {
	if a.planned == len(sched.gathers) {
		return
	}
	g := &gathering{unit: sched.gathers[a.planned], wait: func() error { return nil }}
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

// gatherShards starts the all-gather of a unit's parameters. The staging buffer holds each rank's runs, in rank order.
func (a *attempt) gatherShards(g *gathering, takes []bool) {
	e := a.e
	defer e.endSpan(e.startSpan(TracePack, g.unit))
	u := e.units[g.unit]
	width := e.cfg.ParamType.Size()
	var staging, mine []byte
	parts := make([][]byte, e.place.Size)
	if takes[e.rank] {
		staging = e.lend(kernel.Gathered, u.Len*width)
		g.staging, parts = staging, e.staged(g.unit, staging, width)
		mine = parts[e.rank]
	} else {
		staging = e.lend(kernel.Gathered, u.own.p.Len*width)
		mine = staging
	}
	if e.cfg.ParamType == kernel.BF16 {
		t := e.dev.Alloc(kernel.Parameters, kernel.BF16, u.own.p.Len)
		e.dev.ToBF16(t, u.own.p)
		e.dev.Download(mine, t)
		e.dev.Free(t)
	} else {
		e.dev.Download(mine, u.own.p)
	}
	start := e.now()
	a.tag++
	wait, given := e.peers.AllGather(a.ctx, a.tag, width, mine, takes, parts)
	g.wait = e.traced(TraceGather, g.unit, start, wait)
	a.giving = append(a.giving, lent{staging, kernel.Gathered, given})
}

// staged divides a staging area for a unit among ranks.
func (e *Engine) staged(unit int, staging []byte, width int) [][]byte {
	parts := make([][]byte, e.place.Size)
	for r, n := range e.place.units[unit].all {
		parts[r], staging = staging[:n*width:n*width], staging[n*width:]
	}
	return parts
}

// unpack converts a gathered unit to the float32 that the stages use. If nothing had to be received, it rounds the
// local parameters in the same way.
func (a *attempt) unpack(g *gathering) {
	e := a.e
	defer e.endSpan(e.startSpan(TraceUnpack, g.unit))
	u := e.units[g.unit]
	if e.inPlace(u) {
		u.full = u.own.p
		return
	}
	u.full = e.dev.Alloc(kernel.Gathered, kernel.F32, u.Len)
	t := u.whole
	if t.None() {
		t = e.dev.Alloc(kernel.Gathered, e.cfg.ParamType, u.Len)
		defer e.dev.Free(t)
	}
	bf16 := e.cfg.ParamType == kernel.BF16
	switch {
	case g.staging != nil:
		a.inspect(g)
		e.unstage(t, g.unit, g.staging, e.cfg.ParamType.Size())
	case u.fresh:
	case bf16:
		e.assemble(u, func(off, n int, p kernel.Buffer) { e.dev.ToBF16(t.Slice(off, n), p) })
	default:
		e.assemble(u, func(off, n int, p kernel.Buffer) { e.dev.Copy(t.Slice(off, n), p) })
	}
	u.fresh = u.fresh || !u.whole.None() && !slices.Contains(a.takes, false)
	if bf16 {
		e.dev.FromBF16(u.full, t)
	} else {
		e.dev.Copy(u.full, t)
	}
}

// inPlace reports whether the stages can use this member's master copy of a unit directly.
func (e *Engine) inPlace(u *unit) bool {
	return e.cfg.ParamType == kernel.F32 && !e.cfg.Offload && u.whole.None() && slices.Equal(u.own.runs, []run{{0, u.Len}})
}

// unstage uploads a staging buffer to t, converting from rank order to the unit's order. Elements have width bytes.
func (e *Engine) unstage(t kernel.Buffer, unit int, staging []byte, width int) {
	for _, runs := range e.place.units[unit].owned {
		for _, r := range runs {
			e.dev.Upload(t.Slice(r.off, r.n), staging[:r.n*width])
			staging = staging[r.n*width:]
		}
	}
}

// assemble calls f for each run of a unit that is held here. p has n parameters, starting at element off of the unit.
func (e *Engine) assemble(u *unit, f func(off, n int, p kernel.Buffer)) {
	for _, h := range u.holdings() {
		at := 0
		for _, r := range h.runs {
			f(r.off, r.n, h.p.Slice(at, r.n))
			at += r.n
		}
	}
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
