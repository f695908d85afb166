//go:build unix

package e2e

import (
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"

	"shoal"
	"shoal/internal/testing/speed"
	"shoal/internal/testing/tier"
	"shoal/runfile"
	"shoal/testnet"
)

// starve runs four busy loops per core until the test ends.
func starve(t *testing.T) {
	t.Helper()
	for range 4 * runtime.NumCPU() {
		cmd := exec.CommandContext(t.Context(), "/bin/sh", "-c", "ulimit -t 600; while :; do :; done")
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			cmd.Process.Kill()
			cmd.Wait()
		})
	}
}

// removals lists why peers were taken out of a run.
func removals(r *shoal.Report) (reasons []string) {
	for _, v := range r.Views {
		if strings.Contains(v.Reason, "lost") || strings.Contains(v.Reason, "held the others up") {
			reasons = append(reasons, v.Reason)
		}
	}
	return reasons
}

// TestStarvedMachine trains with eight peers per core on an overloaded machine. The run must end with the right hash.
// Killed and suspended peers must be removed, and no others.
func TestStarvedMachine(t *testing.T) {
	speed.Mark(t)
	tier.NeedLong(t)
	text, err := os.ReadFile("../../../examples/small.yaml")
	if err != nil {
		t.Fatal(err)
	}
	run, err := runfile.Parse(text)
	if err != nil {
		t.Fatal(err)
	}
	want := runLong(t, testnet.Config{RunFile: &run, Peers: 1}).StateHash
	peers := min(8*runtime.NumCPU(), testnet.MaxPeers)
	starve(t)
	for _, faults := range [][]testnet.Fault{
		nil,
		{{Kind: testnet.Kill, Peer: 5, Step: 8}, {Kind: testnet.Stop, Peer: 9, Step: 16}},
	} {
		began := time.Now()
		r := runLong(t, testnet.Config{RunFile: &run, Peers: peers, Faults: faults, Timeout: patient})
		inTime(t, "the run ended", began, 2*time.Minute)
		if r.StateHash != want {
			t.Errorf("state hash %s, want %s", r.StateHash, want)
		}
		if gone := removals(r); len(gone) != len(faults) {
			t.Errorf("%d peers were hit, and taken out: %q", len(faults), gone)
		}
		for _, f := range r.Faults {
			t.Logf("%s: next commit after %.0f ms", f.Kind, f.NextCommitMS)
			speed.Limit(t, f.NextCommitMS <= 30_000, "%s: want the next commit within 30 s", f.Kind)
		}
	}
}
