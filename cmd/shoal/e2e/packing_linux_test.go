package e2e

import (
	"cmp"
	"slices"
	"testing"
	"time"
)

// With wire.packing auto, steps are no slower than without packing on unlimited and 1 Gbit/s links, and faster on 100
// Mbit/s links. The test alternates both settings for nine rounds and takes the median.
func TestPackingPays(t *testing.T) {
	needLinks(t)
	const rounds = 9 // identical runs differ by 10% on a shared machine
	links := map[string]struct {
		lan   func(t *testing.T) *lan
		steps int
		most  float64
	}{
		"memory":  {func(t *testing.T) *lan { return newLAN(t, 2) }, 20, 1.05}, // allow for noise
		"1gbit":   {func(t *testing.T) *lan { return newSlowLAN(t, 2, "1gbit", time.Millisecond).lan }, 20, 1.05},
		"100mbit": {func(t *testing.T) *lan { return newSlowLAN(t, 2, "100mbit", 20*time.Millisecond).lan }, 5, 0.95},
	}
	for name, link := range links {
		t.Run(name, func(t *testing.T) {
			var ratios []float64
			for i := range rounds {
				took := map[string]float64{}
				order := []string{"auto", "off"}
				if i%2 == 1 {
					slices.Reverse(order)
				}
				for _, packing := range order {
					run := linkBound()
					run.Data.Eval, run.Train.Steps, run.Train.Warmup, run.Wire.Packing = 0, link.steps, 2, packing
					took[packing] = reportOf(t, link.lan(t), run).WallSeconds
				}
				ratios = append(ratios, took["auto"]/took["off"])
				t.Logf("%d steps: %s raw, %.2f of it with packing auto", link.steps, seconds(took["off"]), ratios[i])
			}
			if slices.SortFunc(ratios, cmp.Compare[float64]); ratios[rounds/2] > link.most {
				t.Errorf("with packing auto steps take %.2f times as long as without, want at most %.2f",
					ratios[rounds/2], link.most)
			}
		})
	}
}
