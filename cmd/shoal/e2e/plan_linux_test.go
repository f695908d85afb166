package e2e

import (
	"encoding/json"
	"math"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"shoal"
	"shoal/internal/testing/speed"
	"shoal/runfile"
)

// On 100 Mbit/s links, where the network is the bottleneck, the median step time of three runs is within 25% of the
// plan.
func TestPlanSpeedOfLink(t *testing.T) {
	speed.Only(t)
	l := newLAN(t, 2)
	l.limit("100mbit", 0, 1)
	run := runfile.Default()
	run.Train.Steps, run.Data.Eval, run.Mesh.Backups = 25, 0, 0
	file, plan := writeRun(t, &run), filepath.Join(t.TempDir(), "plan.json")
	text := shoalOut(t, "plan", file, "--peers", "2", "--here", "2", "--cores", "1", "--link", "100Mbit", "--json")
	if err := os.WriteFile(plan, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	var off []float64
	for range 3 {
		dir := t.TempDir()
		up := l.start(0, "up", file, "--peers", "2", "--cores", "1", "--page", "none", "--report", dir, "--plan", plan)
		join := l.start(1, "join", up.line(t, "shoal:"), "--cores", "1")
		for _, p := range []*program{up, join} {
			if code := p.end(t, patient); code != exitOK {
				t.Fatalf("exit code %d, stderr %s", code, p.stderr)
			}
		}
		text, err := os.ReadFile(filepath.Join(dir, "report.json"))
		if err != nil {
			t.Fatal(err)
		}
		r := new(shoal.Report)
		if err := json.Unmarshal(text, r); err != nil {
			t.Fatal(err)
		}
		if r.Plan == nil || r.Plan.Step == nil {
			t.Fatalf("the report has no plan: %s", text)
		}
		t.Logf("planned %s, measured %s", seconds(r.Plan.Step.Planned), seconds(r.Plan.Step.Measured))
		off = append(off, r.Plan.Step.Off())
	}
	slices.Sort(off)
	if math.Abs(off[1]) > 0.25 {
		t.Errorf("the median of the steps is %+.0f%% off its plan", 100*off[1])
	}
}
