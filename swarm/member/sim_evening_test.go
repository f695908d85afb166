package member

import (
	"slices"
	"testing"
	"testing/cryptotest"
)

// The limits of internal/session/stop.go, in ticks.
const (
	leaveWait    = 35
	agreeWait    = 50
	lateDecision = 10
)

// wayOut is how far a process is on its way out (docs/internals/protocol.md, rules 36 and 52). Each field is the tick
// at which something began, or 0.
type wayOut struct {
	interrupted, pausing, givenUp int
}

// interrupt is Ctrl-C.
func (p *proc) interrupt() {
	p.w.note("%d is interrupted", p.id)
	p.out.interrupted, p.leaving = p.ticks+1, true
	p.core.LeaveOrStay("interrupted")
}

// headOut takes a process further on its way out, with each tick.
func (p *proc) headOut() {
	out, a := &p.out, p.en.att
	if out.pausing == 0 && p.core.Stays() {
		out.pausing, p.leaving = p.ticks, true
	}
	since := func(tick, limit int) bool { return tick > 0 && p.ticks-tick >= limit }
	switch {
	case p.en.done:
	case p.core.Left():
		if p.core.Deserted() && out.interrupted > 0 {
			p.saveOwn()
		}
	case out.givenUp > 0:
		if a == nil || !a.ready || since(out.givenUp, lateDecision) || p.w.setup.impatient {
			p.saveOwn()
			p.end("saves by itself")
		}
	case out.pausing == 0 && since(out.interrupted, leaveWait),
		out.pausing > 0 && p.stuck != "",
		min(out.pausing, out.interrupted) > 0 && (a == nil || !a.saves) &&
			since(max(out.pausing, out.interrupted), agreeWait):
		out.givenUp = p.ticks
	}
}

// saveOwn writes all that a process holds.
func (p *proc) saveOwn() {
	if p.self.Offer.Kind != "daemon" || p.w.setup.forgetful && (p.en.att == nil || !p.en.att.saves) {
		return
	}
	for r, x := range p.en.shard {
		if x.value != p.w.truth.values[x.step][r] {
			p.w.fault(p, "15: it saves a wrong range %d at step %d", r, x.step)
		}
		p.w.parts[x.step] |= 1 << r
	}
}

// idle ends an attempt for a pause, and reports whether the engine is to compute nothing.
func (en *engine) idle() bool {
	a, out := en.att, en.p.out
	switch {
	case out.givenUp > 0:
	case a.saves:
		en.p.saveOwn()
		a.report.Idle = idleSaved
		en.finish()
	case out.pausing > 0:
		a.report.Idle = idleDropped
		en.finish()
	default:
		return false
	}
	return true
}

// The values of report.Idle.
const (
	idleDropped = 1 + iota
	idleSaved
)

// decidePause returns the decision on an attempt in which some member was idle.
func decidePause(step int64, exps [2]int64, readies [][]byte) (d Decision, ok bool) {
	idle := map[int64]int{}
	for _, b := range readies {
		idle[unpack[report](b).Idle]++
	}
	if d.Kind = EntryRetry; idle[idleSaved] == len(readies) {
		d.Kind = EntryDone
	}
	d.Payload = pack(outcome{Kind: int64(EntryRetry), Step: step, Used: exps, Next: exps, Pausing: true})
	return d, idle[0] < len(readies)
}

// evening lets a schedule's faults pass, and then stops all daemons politely. It asserts invariant 15.
func (d *schedule) evening() string {
	d.start()
	d.at(perTick*int64(2+d.rng.IntN(20)), d.mischief)
	d.at(d.calm, d.settleDown)
	d.ticks(2000, func() bool { return d.now > d.calm && d.quiet() && d.settled() || d.over() })
	d.ends = true
	for _, a := range d.asks {
		a.done = true
	}
	slow, apart := []int{0, 0, 25, 30, 100}[d.more.IntN(5)], []int64{1, 5, 100}[d.more.IntN(3)]
	d.ticks(3, nil) // for those who were admitted
	pause := d.more.IntN(4) == 0
	for _, id := range d.ids {
		p := d.procs[id]
		if p.slow = slow; p.self.Offer.Kind != "daemon" {
			continue
		}
		d.at(10*perTick+d.more.Int64N(apart*perTick), func() {
			if !pause || p.en.view == nil {
				p.receive(p.interrupt)
			} else {
				p.receive(p.core.Stay)
			}
		})
	}
	left := func(id uint64) bool { return !d.procs[id].over && d.procs[id].self.Offer.Kind == "daemon" }
	if !d.ticks(1000, func() bool { return !slices.ContainsFunc(d.ids, left) }) && d.failed == nil {
		p := d.procs[d.ids[slices.IndexFunc(d.ids, left)]]
		d.fault(p, "15: it has not ended: %s", p.describe())
	}
	whole, step := all(len(d.toy.ranges)), d.newest.step
	if step > 1 && step < int64(d.toy.steps) && d.parts[step] != whole && d.parts[step-1] != whole && d.failed == nil {
		d.fault(nil, "15: step %d was committed, but the saved parts are %b", step, d.parts)
	}
	return append(d.failed, "")[0]
}

// longRun makes a run last beyond its faults.
func longRun(s *setup) { s.steps = 300 }

func TestEveningSchedules(t *testing.T) {
	for seed := *seedFlag; seed < *seedFlag+max(seeds(60), uint64(*schedules)); seed++ {
		cryptotest.SetGlobalRandom(t, seed)
		d := newSchedule(t, seed, longRun)
		d.traced = *seedFlag > 0
		if fault := d.evening(); fault != "" {
			for _, line := range d.trace {
				t.Log(line)
			}
			t.Fatalf("seed %d: %s", seed, fault)
		}
	}
}

// In this schedule, a daemon leaves unconfirmed, a tab then has two ranges alone, and the last daemon stops soon after.
func TestRangesOfTabsAreRescued(t *testing.T) {
	const seed = 650
	cryptotest.SetGlobalRandom(t, seed)
	if fault := newSchedule(t, seed, longRun).evening(); fault != "" {
		t.Fatal(fault)
	}
}

// spreadOut records where the files of a checkpoint are: each with the owner of its range, and with the next member.
func (w *world) spreadOut(step int) {
	m := w.newest
	for r, owner := range m.place.Owner {
		file := [2]int{step, r}
		w.files[file] = append(w.files[file], m.ids[owner], m.ids[(owner+1)%len(m.ids)])
	}
}

// together reports whether the living members, without the victims, have all files of a checkpoint between them.
func (w *world) together(step int, victims ...*proc) bool {
	for r := range w.toy.ranges {
		if !slices.ContainsFunc(w.files[[2]int{step, r}], func(id uint64) bool {
			return w.procs[id] != nil && !w.procs[id].over && !slices.Contains(victims, w.procs[id])
		}) {
			return false
		}
	}
	return true
}
