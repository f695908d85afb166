package e2e

import (
	"encoding/json"
	"flag"
	"math"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"shoal"
	"shoal/internal/median"
	"shoal/internal/testing/need"
	"shoal/internal/testing/speed"
	"shoal/runfile"
)

var (
	against = flag.String("against", "", "`program` of another release for TestFourOnLinks to compare with")
	turns   = flag.Int("turns", 3, "number of rounds in TestFourOnLinks")
)

// limit caps the given machines' links at rate, such as "100mbit", in each direction.
func (l *lan) limit(rate string, machines ...int) {
	l.t.Helper()
	need.Program(l.t, "tc")
	for _, i := range machines {
		// tbf cuts a packet that exceeds its burst into frames, using the cores that the peers need. A network card does
		// that in hardware.
		l.ip("-n", l.machines[i], "link", "set", "shoal0", "gso_max_size", "60000")
		for space, device := range map[string]string{l.machines[i]: "shoal0", l.hub: port(i)} {
			tc := exec.Command("tc", "-n", space, "qdisc", "add", "dev", device, "root", "tbf", "rate", rate,
				"burst", "64kb", "latency", "50ms")
			if out, err := tc.CombinedOutput(); err != nil {
				need.Skip(l.t, "traffic shaping in the kernel", string(out))
			}
		}
	}
}

// With four equal peers on equal links, the step time is within 25% of the plan and no peer stands by.
func TestFourOnLinks(t *testing.T) {
	speed.Only(t)
	text, err := filepath.Abs("../../../examples/harbour.txt")
	if err != nil {
		t.Fatal(err)
	}
	for name, run := range map[string]string{ // use only keys that the first release knows
		"default": "{data: {eval: 0}, train: {steps: 30}}",
		"gpt": `{model: {type: gpt, context: 256, dim: 384, depth: 6, heads: 6}, wire: {packing: "off"},
 data: {source: text, path: "` + text + `", eval: 0}, mesh: {backups: 0, audit_every: 0},
 train: {steps: 3, batch: 16, microbatch: 4, warmup: 0, lr: 1e-4, schedule: constant}}`,
	} {
		for _, rate := range []string{"100Mbit", "1Gbit"} {
			t.Run(name+"/"+rate, func(t *testing.T) { fourOnLinks(t, run, rate) })
		}
	}
}

func fourOnLinks(t *testing.T, run, rate string) {
	file := filepath.Join(t.TempDir(), "run.yaml")
	if err := os.WriteFile(file, []byte(run), 0o600); err != nil {
		t.Fatal(err)
	}
	l := newLAN(t, 4)
	l.limit(strings.ToLower(rate), 0, 1, 2, 3)
	var planned, ours, theirs []float64
	for range *turns {
		// A plan measures this machine, whose speed may drift, so each round gets its own.
		var plan shoal.Plan
		text := shoalOut(t, "plan", file, "--peers", "4", "--here", "4", "--cores", "1", "--link", rate, "--json")
		if err := json.Unmarshal([]byte(text), &plan); err != nil {
			t.Fatal(err)
		}
		planned = append(planned, plan.StepSeconds)
		l.program = ""
		r := reportAfter(t, l, file, func() {})
		if ours = append(ours, r.StepSeconds()); len(r.Views) > 1 {
			t.Errorf("views %+v", r.Views)
		}
		for _, p := range r.Peers {
			t.Logf("rank %d: %d samples, %+v, packed to %.2f", p.Rank, p.Samples, p.StepMS(),
				float64(p.PayloadWireBytes)/float64(p.PayloadRawBytes))
		}
		if l.program = *against; l.program != "" {
			theirs = append(theirs, reportAfter(t, l, file, func() {}).StepSeconds())
		}
	}
	t.Logf("seconds a step: planned %.3f, measured %.3f, with the other program %.3f", planned, ours, theirs)
	if off := median.Of(ours)/median.Of(planned) - 1; math.Abs(off) > 0.25 {
		t.Errorf("the median of the steps is %+.0f%% off its plan", 100*off)
	}
}

// If one of four equal peers has a slow link, it stands by.
func TestStandsByForItsLink(t *testing.T) {
	speed.Only(t)
	l, run := newLAN(t, 4), runfile.Default()
	l.limit("20mbit", 3)
	run.Train.Steps, run.Data.Eval = 60, 0
	r := reportOf(t, l, &run)
	last := r.Views[len(r.Views)-1]
	if t.Logf("step %d: %s", last.Step, last.Reason); len(r.Views) != 2 || !strings.Contains(last.Reason, "standing by") {
		t.Errorf("views %+v", r.Views)
	}
}
