package predict

import (
	"math"
	"slices"
	"testing"

	"shoal/fsdp"
	"shoal/internal/task"
)

// Two equal legs take turns with one microbatch in flight. With more, each waits only for the other's first or last.
func TestPipelineSchedule(t *testing.T) {
	const m = 8
	w := &workload{stages: []task.Stage{{}, {Weights: 1, Trained: 1}, {Weights: 1, Trained: 1}, {}}, lowest: 1,
		recompute: fsdp.RecomputeNever, abreast: 1, dim: 1}
	list := slices.Repeat(share{{rows: 100}}, m)
	work, _ := w.cost(list[:1], 0)
	p := pipeline{w: w, legs: []fsdp.Leg{{Rank: 0, End: 2}, {Rank: 1, First: 2, End: 4}}, peers: make([]piper, 2),
		perWork: 2 / work} // a second for each leg
	for window, want := range map[int]float64{1: 2 * m, 4: m + 1} {
		p.window = window
		if got, _ := p.step(list); math.Abs(got-want) > 1e-9 {
			t.Errorf("%d in flight: %v seconds, want %v", window, got, want)
		}
	}
	p.window, p.perByte = 4, 10.0/400 // ten seconds for a microbatch
	if got, transfer := p.step(list); math.Abs(transfer-10*m) > 1e-9 || got < 10*(m+1) || got > 11*(m+2) {
		t.Errorf("on a slow link: %v seconds, %v of them sending", got, transfer)
	}
}
