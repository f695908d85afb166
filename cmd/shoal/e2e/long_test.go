//go:build unix

package e2e

import (
	"os"
	"testing"

	"shoal"
	"shoal/internal/testing/tier"
	"shoal/report"
	"shoal/runfile"
	"shoal/testnet"
)

// runLong is runTestnet without a time limit of its own.
func runLong(t *testing.T, cfg testnet.Config) *shoal.Report {
	t.Helper()
	r, err := testnet.Run(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%d peers: %.1f s, %.0f samples/s, accuracy %.2f%%, state hash %s",
		len(r.Peers), r.WallSeconds, r.SamplesPerSecond, 100*r.Eval.Accuracy, r.StateHash)
	return r
}

// The default run ends with the same hash on 4, 1 and 3 processes, with a held-out accuracy of at least 95%.
func TestDefaultRun(t *testing.T) {
	tier.NeedLong(t)
	run := runfile.Default()
	var want string
	for _, n := range []int{4, 1, 3} {
		r := runLong(t, testnet.Config{RunFile: &run, Peers: n})
		if want == "" {
			want = r.StateHash
		}
		if r.StateHash != want {
			t.Errorf("%d peers: state hash %s, want %s", n, r.StateHash, want)
		}
		if r.Eval.Accuracy < 0.95 {
			t.Errorf("%d peers: %.2f%% of the held-out digits, want 95%%", n, 100*r.Eval.Accuracy)
		}
	}
}

// TestMemoryOf64Million trains 64 million parameters on one process and on four. Without backups, each of the four may
// use at most 45% of the single process's peak memory. A backup is another quarter of the state, and may add 25%.
func TestMemoryOf64Million(t *testing.T) {
	tier.NeedLong(t)
	text, err := os.ReadFile("../../../examples/64m.yaml")
	if err != nil {
		t.Fatal(err)
	}
	run, err := runfile.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	run.Mesh.Standby = "never" // or the quarters would depend on speed
	one := runLong(t, testnet.Config{RunFile: &run, Peers: 1})
	if one.ModelParameters < 63e6 {
		t.Fatalf("the model has %d parameters", one.ModelParameters)
	}
	for backups, limit := range []float64{0.45, 0.70} {
		run.Mesh.Backups = backups
		t.Logf("backups: %d", backups)
		four := runLong(t, testnet.Config{RunFile: &run, Peers: 4})
		if four.StateHash != one.StateHash {
			t.Errorf("state hash %s with four peers, %s with one", four.StateHash, one.StateHash)
		}
		checkQuarters(t, one.Peers[0], four.Peers, limit)
	}
}

// checkQuarters checks that each of four peers owns a quarter of one peer's state, and uses at most limit times its
// peak memory.
func checkQuarters(t *testing.T, one report.Peer, four []report.Peer, limit float64) {
	for _, p := range four {
		share := func(a, b int64) float64 { return float64(a) / float64(b) }
		t.Logf("rank %d: peak RSS %.1f%% of one peer's; at rest parameters %.1f%%, gradient %.1f%%, optimizer state %.1f%%",
			p.Rank, 100*share(p.RSSPeakBytes, one.RSSPeakBytes), 100*share(p.ParameterBytes, one.ParameterBytes),
			100*share(p.GradientBytes, one.GradientBytes), 100*share(p.OptimizerBytes, one.OptimizerBytes))
		if s := share(p.RSSPeakBytes, one.RSSPeakBytes); s > limit {
			t.Errorf("rank %d: peak RSS is %.1f%% of one peer's, want at most %.0f%%", p.Rank, 100*s, 100*limit)
		}
		for _, s := range []float64{
			share(p.ParameterBytes, one.ParameterBytes), share(p.GradientBytes, one.GradientBytes),
			share(p.OptimizerBytes, one.OptimizerBytes),
		} {
			if s < 0.225 || s > 0.275 {
				t.Errorf("rank %d: holds %.1f%% of one peer's at rest, want a quarter within 10%%", p.Rank, 100*s)
			}
		}
	}
}
