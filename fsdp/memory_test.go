package fsdp

import (
	"fmt"
	"math"
	"slices"
	"testing"

	"shoal/kernel"
	"shoal/model/vit"
)

// perParameter returns the bytes at rest per parameter that docs/reference/costs.md promises for n equal members.
func perParameter(s Strategy, n int) float64 {
	if n == 1 {
		return 4 + 4 + 8 // a lone member shards nothing
	}
	share := 1 / float64(n)
	return map[Strategy]float64{
		FSDP:  (4 + 4 + 8) * share,
		Zero2: 2 + (4+4+8)*share,
		Zero1: 2 + 4 + (4+8)*share,
		DDP:   4 + 4 + 8,
	}[s]
}

// Memory at rest falls as 1/N under fsdp, and as docs/reference/costs.md says under the other strategies, within 10%.
func TestMemoryFallsWithMembers(t *testing.T) {
	skipIfShort(t)
	m, err := vit.New(vit.Config{Image: 14, Patch: 7, Channels: 1, Dim: 48, Depth: 3, Heads: 2, Classes: 5})
	if err != nil {
		t.Fatal(err)
	}
	for _, strategy := range []Strategy{FSDP, Zero2, Zero1, DDP} {
		for _, n := range []int{1, 2, 4, 8} {
			t.Run(fmt.Sprintf("%s, %d members", strategy, n), func(t *testing.T) {
				s := base(t)
				s.model, s.strategy, s.eval = m, strategy, nil
				s.hyper.Steps, s.hyper.Warmup, s.hyper.Batch, s.hyper.Microbatch = 2, 0, 4, 1
				s.weights = slices.Repeat([]int64{1}, n)
				results := s.mustRun(t)
				parameters := 0
				for _, u := range NewLayout(m, nil).Units {
					parameters += u.Len
				}
				want := perParameter(strategy, n) * float64(parameters)
				for rank, r := range results {
					got := float64(r.ParameterBytes + r.GradientBytes + r.OptimizerBytes + r.BackupBytes)
					if math.Abs(got-want) > 0.1*want {
						t.Errorf("rank %d holds %.0f bytes at rest, want %.0f within a tenth", rank, got, want)
					}
				}
			})
		}
	}
}

// Need is exact at rest, and an upper bound at the peak.
func TestNeed(t *testing.T) {
	for _, strategy := range []Strategy{FSDP, Zero2, Zero1, DDP} {
		for _, weights := range [][]int64{{1}, {3, 1, 1}} {
			for _, keep := range []bool{false, true} {
				s := base(t)
				s.strategy, s.weights, s.keep, s.frozen, s.backups = strategy, weights, keep, freezeBlocks, 1
				results, devices, err := s.run(t)
				if err != nil {
					t.Fatal(err)
				}
				for r, res := range results {
					start, err := s.mesh(s.sequence()).Enter(t.Context(), r)
					if err != nil {
						t.Fatal(err)
					}
					rest, peak := Need(&Config{Model: s.model, Start: start, Backups: s.backups, Strategy: strategy,
						KeepGathered: keep, ParamType: s.params, Frozen: s.frozen})
					if got := res.ParameterBytes + res.GradientBytes + res.OptimizerBytes + res.BackupBytes; got != rest {
						t.Errorf("%s, %d members, rank %d: %d bytes at rest, estimated %d", strategy, len(weights), r, got, rest)
					}
					m := devices[r].Meter()
					if got := rest + m.Peak(kernel.Gathered) + m.Peak(kernel.GradientWork); got > peak {
						t.Errorf("%s, %d members, rank %d: %d bytes at peak, estimated %d", strategy, len(weights), r, got, peak)
					}
				}
			}
		}
	}
}
