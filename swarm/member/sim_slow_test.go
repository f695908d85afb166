package member

import (
	"strings"
	"testing"
	"testing/cryptotest"
)

// starve simulates an overloaded machine. The process runs briefly, handles its input, and then stops for up to four
// ticks.
func (w *world) starve(p *proc) {
	if p.over {
		return
	}
	p.resume()
	w.at(1+w.rng.Int64N(perTick), func() {
		p.halt()
		w.at(1+w.rng.Int64N(4*perTick), func() { w.starve(p) })
	})
}

// starved returns a run on starved machines, in its first view.
func starved(t *testing.T, seed uint64, steps int) *world {
	cryptotest.SetGlobalRandom(t, seed)
	y, _, _ := shape(seed)
	y.steps = steps
	w := newWorld(t, seed, y, setup{peers: 6, backups: 1, snapshots: 64, timing: LAN(), starved: 5})
	w.start()
	if !w.ticks(500, func() bool { return w.newest != nil }) {
		t.Fatalf("seed %d: no view: %q", seed, w.failed)
	}
	return w
}

// lost lists the reasons for which members were removed.
func (w *world) lost() (reasons []string) {
	for _, f := range w.procs[w.newest.ids[0]].core.Faults() {
		reasons = append(reasons, f.Reason)
	}
	return reasons
}

// As the load rises, all heartbeats come later and later, but nobody is declared dead.
func TestStarvedMembersLive(t *testing.T) {
	for seed := range seeds(5) {
		w := starved(t, seed, 200)
		for w.ticks(50, nil); w.setup.starved < 60 && len(w.failed) == 0; w.ticks(50, nil) {
			w.setup.starved += 3
		}
		t.Logf("seed %d: %d ticks, step %d, silences %d", seed, w.now/perTick, w.newest.step, w.procs[1].core.usual)
		if lost := w.lost(); len(lost) > 0 || len(w.failed) > 0 {
			t.Errorf("seed %d: lost %q, failed %q", seed, lost, w.failed)
		}
	}
}

// A real death is still noticed under load.
func TestStarvedDeathIsNoticed(t *testing.T) {
	for seed := range seeds(5) {
		w := starved(t, seed, 1000)
		w.setup.starved = 20
		for _, id := range w.ids {
			w.starve(w.procs[id])
		}
		w.ticks(300, nil)
		victim := w.procs[1+seed%6]
		victim.silent = true
		victim.end("is killed")
		begin := w.now
		noticed := w.ticks(300, func() bool { return len(w.lost()) > 0 })
		t.Logf("seed %d: noticed after %d ticks", seed, (w.now-begin)/perTick)
		if lost := w.lost(); !noticed || !strings.Contains(lost[0], victim.self.Short()) || len(w.failed) > 0 {
			t.Errorf("seed %d: lost %q, failed %q", seed, lost, w.failed)
		}
	}
}
