//go:build unix

package e2e

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"shoal/internal/testing/tier"
	"shoal/testnet"
)

// checkModel checks that dir holds the model with the given state hash.
func checkModel(t *testing.T, dir, hash string) {
	t.Helper()
	config, err := os.ReadFile(filepath.Join(dir, "config.json"))
	if err != nil || !strings.Contains(string(config), hash) {
		t.Errorf("%s doesn't hold the run's model: %v", dir, err)
	}
}

// If the run's creator leaves, exactly one other peer keeps the model, unless the creator had --out none.
func TestModelOfWhoHasLeft(t *testing.T) {
	parallel(t)
	file := writeRun(t, smallRun(100))
	for _, out := range variants("", "none") {
		up := startProgram(t, "up", file, "--peers", "3", "--listen", "127.0.0.1:0", "--slow=8", "--out="+out)
		link := up.line(t, "shoal:")
		var joined []*program
		for range 2 {
			joined = append(joined, startProgram(t, "join", link, "--listen", "127.0.0.1:0", "--slow=8"))
		}
		up.line(t, "step ")
		up.cmd.Process.Signal(os.Interrupt)
		if out == "" {
			up.says(t, "the trained model will be on the machine of peer ")
		}
		up.end(t, patient)
		kept := 0
		for _, p := range joined {
			hash := strings.Fields(p.line(t, "state hash"))[2]
			if code := p.end(t, patient); code != exitOK {
				t.Errorf("exit code %d: %s", code, p.stderr)
			}
			if !slices.Contains(p.said(), "model       digits") {
				if left, _ := os.ReadDir(p.cmd.Dir); len(left) > 0 {
					t.Errorf("%v is left where no model is kept", left)
				}
				continue
			}
			kept++
			checkModel(t, filepath.Join(p.cmd.Dir, "digits"), hash)
		}
		if want := map[string]int{"": 1, "none": 0}[out]; kept != want {
			t.Errorf("--out %q: %d have kept the model, want %d", out, kept, want)
		}
	}
}

// A testnet writes its model even if the first peer is killed.
func TestModelOfKilledPeer(t *testing.T) {
	tier.NeedFull(t)
	out := filepath.Join(t.TempDir(), "model")
	r := runTestnet(t, testnet.Config{RunFile: smallRun(30), Peers: 3, Out: out, Faults: faultsOf(t, "kill 1@step:10")})
	checkModel(t, out, r.StateHash)
}
