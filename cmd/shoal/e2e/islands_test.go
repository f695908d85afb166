//go:build unix

package e2e

import (
	"maps"
	"slices"
	"strings"
	"syscall"
	"testing"

	"shoal"
	"shoal/internal/testing/browsertest"
	"shoal/internal/testing/tier"
	"shoal/report"
	"shoal/runfile"
	"shoal/testnet"
)

// islandRun returns a small run with four islands and rounds of ten steps.
func islandRun(steps int) *shoal.RunFile {
	r := smallRun(steps)
	r.SetIslands(4)
	r.Train.Inner = 10
	return r
}

// sameRounds checks the state hash after every round.
func sameRounds(t *testing.T, want, got *shoal.Report) {
	t.Helper()
	if !maps.Equal(got.StepHashes, want.StepHashes) || len(got.StepHashes) != got.Steps/10 {
		t.Errorf("state hashes %v, want %v", got.StepHashes, want.StepHashes)
	}
	for _, f := range got.Faults {
		if f.StepsLost != 0 || f.SamplesLost != 0 || f.SamplesDoubled != 0 {
			t.Errorf("%+v", f)
		}
	}
}

func TestIslandsSurvive(t *testing.T) {
	tier.NeedFull(t)
	run := islandRun(400)
	run.Checkpoint.Every = 100
	want := runTestnet(t, testnet.Config{RunFile: run, Peers: 1, Checkpoint: t.TempDir()})
	sameRounds(t, want, runTestnet(t, testnet.Config{RunFile: run, Peers: 2, Slow: map[int]float64{1: 3},
		Checkpoint: t.TempDir()}))
	for _, fault := range variants("kill 1@step:100:ready", "kill 2@step:95:forward", "kill 3@step:95:backward",
		"kill 1@step:95:update", "kill 2@step:100:reduce", "kill 2@step:100:ready", "kill leader@step:100:commit",
		"kill 3@step:100:commit", "kill 1@step:100:checkpoint", "leave 1@step:95", "stop 2@step:95:forward:4") {
		t.Run(fault, func(t *testing.T) {
			sameRounds(t, want, runTestnet(t, testnet.Config{RunFile: run, Peers: 4, Slow: map[int]float64{2: 2, 4: 10},
				Faults: faultsOf(t, fault, "join 1@step:110"), Checkpoint: t.TempDir()}))
		})
	}
}

func TestTabComputesIslands(t *testing.T) {
	needBrowser(t)
	run := islandRun(60)
	want := runTestnet(t, testnet.Config{RunFile: run, Peers: 1})
	for _, daemons := range variants(1, 3) {
		slow := map[int]float64{}
		for peer := range daemons {
			slow[peer+1] = 100
		}
		got := runTestnet(t, testnet.Config{RunFile: run, Peers: daemons, Browsers: 1, Dist: dist(t), Slow: slow})
		sameRounds(t, want, got)
		helped := func(d report.Device) bool { return d.Kind == "browser" && d.Islands > 0 }
		if !slices.ContainsFunc(got.Islands.Devices, helped) {
			t.Errorf("the tab computed no island: %+v", got.Islands.Devices)
		}
	}
}

func TestCheck(t *testing.T) {
	run, kept := islandRun(40), t.TempDir()
	run.Checkpoint.Every = 15
	hash := upAlone(t, run, "--checkpoint", kept).StateHash
	if again := upAlone(t, run, "--checkpoint", kept, "--resume"); again.StateHash != hash || again.Eval == nil {
		t.Errorf("a run that resumes from its last step ends with %s, want %s", again.StateHash, hash)
	}
	const want = "steps 1 to 30: ok\nsteps 31 to 40: ok\nall right: the run file gives exactly steps 1 to 40\n"
	if got := shoalOut(t, "check", kept); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
	code, _, stderr := command(t, "check", kept, "--to", "15")
	if code != exitWrongInput || !strings.Contains(stderr, "no checkpoint of step 15, use one of 0, 30, 40") {
		t.Errorf("exit code %d, stderr %q", code, stderr)
	}
}

func TestPlanOfIslands(t *testing.T) {
	tier.NeedFull(t)
	run := islandRun(400)
	run.Train.Microbatch = 1
	out := shoalOut(t, "plan", writeRun(t, run), "--peers", "2", "--here", "2", "--workers", "1", "--link", "20Mbit")
	for _, want := range []string{"4 islands, rounds of 10 steps, 2 sites, 1 worker", "exchange", "a step is worth"} {
		if !strings.Contains(out, want) {
			t.Errorf("%q is missing from\n%s", want, out)
		}
	}
}

func TestInitChoosesForTheLink(t *testing.T) {
	tier.NeedFull(t)
	code, stdout, stderr := command(t, "init", "--steps", "3000", "--link", "20Mbit", "--peers", "4")
	run, err := runfile.Parse([]byte(stdout))
	if code != exitOK || err != nil || !run.Train.InRounds() || run.Train.Steps <= 3000 || run.Mesh.Timing != "wan" {
		t.Errorf("exit code %d, %v, %+v", code, err, run.Train)
	}
	for _, want := range []string{"one peer alone", "all peers, sharded", "times the tokens"} {
		if !strings.Contains(stderr, want) {
			t.Errorf("%q is missing from\n%s", want, stderr)
		}
	}
	if _, stdout, stderr = command(t, "init", "--link", "10kbit", "--peers", "2"); stdout != shoalOut(t, "init") ||
		!strings.Contains(stderr, "would only slow the run down") {
		t.Errorf("on a hopeless line: %s", stderr)
	}
	for _, flags := range [][]string{{"--peers", "4"}, {"--peers", "4", "--link", "20Mbit", "--islands", "8"}} {
		code, _, stderr = command(t, append([]string{"init"}, flags...)...)
		if code != exitWrongInput || !strings.Contains(stderr, "--link") {
			t.Errorf("%s: exit code %d, stderr %q", flags, code, stderr)
		}
	}
}

// A peer in Node waits through a pause, and is back when the run resumes.
func TestTabReturnsAfterAPause(t *testing.T) {
	needBrowser(t)
	node, script := browsertest.NeedNode(t), nodeFolder(t)
	for _, run := range variants(islandRun(1_000_000), smallRun(1_000_000)) {
		mine := newLaptop(t)
		up := mine.start(t, "up", writeRun(t, run), "--peers=2")
		p := startCommand(t, node, script, up.line(t, "shoal:"), "--cores", "1", "--memory", "256MiB", "--json")
		p.says(t, `"state":"computing"`)
		up.line(t, "step ")
		up.cmd.Process.Signal(syscall.SIGINT)
		p.says(t, `"reason":"the run is paused"`)
		resume := up.line(t, "to resume ")
		up.end(t, patient)
		up = mine.paste(t, resume)
		up.line(t, "resuming from ")
		up.line(t, "step ")
		p.says(t, `"state":"computing"`)
		p.cmd.Process.Kill()
		up.cmd.Process.Kill()
	}
}
