//go:build unix

package e2e

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"shoal/cmd/shoal/internal/cli"
	"shoal/internal/testing/tier"
)

// TestBenchStep runs the command: the parts of each peer's step add up to the step.
func TestBenchStep(t *testing.T) {
	tier.NeedFull(t)
	args := []string{"bench", "step", "--run", writeRun(t, smallRun(400)), "--peers", "2", "--steps", "4"}
	var table, text, stderr bytes.Buffer
	if code := cli.Run(t.Context(), args, strings.NewReader(""), &table, &stderr); code != exitOK {
		t.Fatalf("exit code %d: %s", code, stderr.String())
	}
	if code := cli.Run(t.Context(), append(args, "--json"), strings.NewReader(""), &text, &stderr); code != exitOK {
		t.Fatalf("exit code %d: %s", code, stderr.String())
	}
	lines := strings.Split(strings.TrimSuffix(table.String(), "\n"), "\n")
	if len(lines) != 7 || !strings.Contains(lines[0], "4 steps of 2 peers: ") || !strings.HasPrefix(lines[6], "   1 ") {
		t.Errorf("the table is\n%s", table.String())
	}
	var got cli.StepTimes
	d := json.NewDecoder(&text)
	d.DisallowUnknownFields()
	if err := d.Decode(&got); err != nil {
		t.Fatal(err)
	}
	if got.Steps != 4 || got.StepMS <= 0 || got.SamplesPerSecond <= 0 || len(got.Peers) != 2 {
		t.Errorf("JSON has %+v", got)
	}
	samples := int64(0)
	for _, p := range got.Peers {
		samples += p.Samples
		if sum := p.TimeMS.Sum(); sum < got.StepMS/2 || sum > 2*got.StepMS {
			t.Errorf("rank %d: %+v are %v ms of a step of %v", p.Rank, p.TimeMS, sum, got.StepMS)
		}
	}
	if samples != 5*16 {
		t.Errorf("%d samples in 5 steps of 16", samples)
	}
}
