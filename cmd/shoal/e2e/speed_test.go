//go:build unix

package e2e

import (
	"slices"
	"testing"
	"time"

	"shoal"
	"shoal/internal/median"
	"shoal/internal/testing/speed"
	"shoal/runfile"
	"shoal/testnet"
)

// tenMillion returns a run with 10 million parameters and short steps.
func tenMillion(steps int) *shoal.RunFile {
	r := runfile.Default()
	r.Model.Dim, r.Model.Depth = 256, 13
	r.Data.Samples, r.Data.Eval = 2000, 0
	r.Train.Steps, r.Train.Batch, r.Train.Microbatch, r.Train.Warmup = steps, 8, 1, 2
	return &r
}

// medianOf returns the median duration of steps first to last.
func medianOf(done map[int]time.Duration, first, last int) time.Duration {
	var gaps []time.Duration
	for step := first; step <= last; step++ {
		if before, ok := done[step-1]; ok && done[step] > 0 {
			gaps = append(gaps, done[step]-before)
		}
	}
	if len(gaps) == 0 {
		return 0
	}
	return median.High(gaps)
}

// A fifth peer joins four that train 10 million parameters. It must commit its first step within 3 s of starting. While
// it receives its part of the model, the median step may take at most 1.2 times as long as afterwards.
//
// The steps before the join are not a fair baseline. On a machine with fewer cores than peers, any extra process slows
// the others down.
func TestJoinSpeed(t *testing.T) {
	speed.Only(t)
	const at = 8
	done := map[int]time.Duration{}
	cfg := testnet.Config{RunFile: tenMillion(45), Peers: 4, Faults: faultsOf(t, "join 1@step:8"),
		Progress: func(p shoal.Progress) { done[p.Step] = p.Elapsed }}
	r, err := testnet.Run(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	if r.ModelParameters < 10e6 {
		t.Fatalf("the model has %d parameters", r.ModelParameters)
	}
	joined, settled := 0, 0
	for _, v := range r.Views {
		switch {
		case joined == 0 && len(v.Members) == 5:
			joined = v.Step
		case joined > 0 && settled == 0:
			settled = v.Step
		}
	}
	if joined == 0 || settled == 0 || len(r.Faults) != 1 {
		t.Fatalf("views %+v, faults %+v", r.Views, r.Faults)
	}
	first := time.Duration(float64(r.Faults[0].NextCommitMS) * float64(time.Millisecond))
	filling, after := medianOf(done, joined+1, settled), medianOf(done, settled+2, cfg.RunFile.Train.Steps)
	t.Logf("first commit %v after the start of the process; "+
		"a step of four takes %v, of five while the fifth is filled (%d steps) %v, later %v",
		first, medianOf(done, 3, at), settled-joined, filling, after)
	if first > 3*time.Second {
		t.Errorf("the newcomer's first commit came after %v, want at most 3s", first)
	}
	if float64(filling) > 1.2*float64(after) {
		t.Errorf("a step takes %v while the newcomer is filled and %v later, want at most a fifth more", filling, after)
	}
}

// rateOf returns the steps per second between steps first and last.
func rateOf(done map[int]time.Duration, first, last int) float64 {
	return float64(last-first) / (done[last] - done[first]).Seconds()
}

// With a fifth peer that is ten times slower, four peers keep at least 90% of their throughput.
//
// All peers are slowed down four times by sleeping, so that the fifth process doesn't compete for cores. The first
// steps, in which the slow peer is detected, don't count. The measured steps include one of its periodic trials. The
// test alternates both runs and compares the medians.
func TestSlowPeerSpeed(t *testing.T) {
	speed.Only(t)
	const slow, first, last = 4, 10, 10 + 256
	run := runfile.Default()
	run.Data.Eval, run.Train.Steps = 0, last
	rates := map[int][]float64{}
	for range 3 {
		for _, n := range []int{4, 5} {
			done := map[int]time.Duration{}
			factors := map[int]float64{}
			for i := range n {
				factors[i+1] = slow
			}
			if n == 5 {
				factors[2] = 10 * slow
			}
			r, err := testnet.Run(t.Context(), testnet.Config{RunFile: &run, Peers: n, Slow: factors,
				Progress: func(p shoal.Progress) { done[p.Step] = p.Elapsed }})
			if err != nil {
				t.Fatal(err)
			}
			rates[n] = append(rates[n], rateOf(done, first, last)*float64(run.Train.Batch))
			var samples []int64
			for _, p := range r.Peers {
				samples = append(samples, p.Samples)
			}
			t.Logf("%d peers: %.0f samples/s, computed by each %v", n, rates[n][len(rates[n])-1], samples)
		}
	}
	slices.Sort(rates[4])
	slices.Sort(rates[5])
	if share := rates[5][1] / rates[4][1]; share < 0.9 {
		t.Errorf("with a slow fifth peer %.0f samples/s, %.0f%% of the four's %.0f", rates[5][1], 100*share, rates[4][1])
	}
}
