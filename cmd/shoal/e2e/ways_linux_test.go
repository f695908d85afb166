package e2e

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"shoal"
	"shoal/internal/testing/reftest"
	"shoal/report"
	"shoal/runfile"
)

// These tests make the figures in docs/reference/ways.md. `make measure WHAT=ways` runs them.

// longText returns the path of a text that fills all batches of these runs.
func longText(t *testing.T) string {
	needLinks(t)
	text, err := os.ReadFile("../../../examples/harbour.txt")
	if err != nil {
		t.Fatal(err)
	}
	return saveAs(t, t.TempDir(), "long.txt", strings.Repeat(string(text), 40))
}

// sent returns the mean bytes on the wire per peer and step. The first of sharded steps is computed twice.
func sent(r *shoal.Report) (bytes float64) {
	for _, p := range r.Peers {
		bytes += float64(p.BytesReceived) / float64(len(r.Peers))
	}
	if r.Islands == nil {
		return bytes / float64(r.Steps+1)
	}
	return bytes / float64(r.Steps)
}

// idle returns the mean share of the peers' time in which they neither compute nor update.
func idle(r *shoal.Report) (share float64) {
	for _, p := range r.Peers {
		share += (1 - (p.TimeMS.Compute+p.TimeMS.Update)/p.TimeMS.Sum()) / float64(len(r.Peers))
	}
	return share
}

// largest returns the highest peak RSS of a run's peers.
func largest(r *shoal.Report) (rss int64) {
	for _, p := range r.Peers {
		rss = max(rss, p.RSSPeakBytes)
	}
	return rss
}

// piped returns a copy of run that is split by layers.
func piped(run *shoal.RunFile) *shoal.RunFile {
	r := *run
	r.Mesh.Strategy, r.Mesh.Backups = "pipeline", 0
	return &r
}

// inMicrobatches returns a run that tunes SmolLM2-135M with n microbatches of 256 tokens a step.
func inMicrobatches(t *testing.T, n, steps int, flags ...string) *shoal.RunFile {
	flags = append(flags, "--data", longText(t), "--steps", fmt.Sprint(steps))
	run := initFrom(t, reftest.Model(t, "SmolLM2-135M"), flags...)
	run.Model.Context, run.Data.Eval = 256, 0
	run.Train.Batch, run.Train.Microbatch, run.Train.EvalEvery, run.Train.Keep = n, 1, 0, "last"
	return run
}

func TestWaysOnLinksTable(t *testing.T) {
	run, err := runfile.Parse([]byte("{model: {type: llama, dim: 384, depth: 8, heads: 6, context: 256}, " +
		"data: {source: text, path: " + longText(t) + ", eval: 0}, " +
		"train: {steps: 5, warmup: 0, batch: 8, microbatch: 1}, mesh: {backups: 0, standby: never}}"))
	if err != nil {
		t.Fatal(err)
	}
	l := newSlowLAN(t, 2, "50mbit", 2500*time.Microsecond)
	alone, _ := crew{lan: l.lan, hold: onCore}.train(t, &run)
	table := fmt.Sprintln(alone.ModelParameters, "parameters")
	row := func(name string, r *shoal.Report) {
		rest, _ := r.Measured()
		speed := laterSteps(alone) / laterSteps(r)
		waiting := 1 - speed/2 // sites report no times, but each computes half of a step
		if r.Islands == nil {
			waiting = idle(r)
		}
		table += fmt.Sprintf("| %s | %s | %s | %s | %.0f%% | %.2f |\n", name, report.Bytes(int64(rest)),
			report.Bytes(largest(r)), report.Bytes(int64(sent(r))), 100*waiting, speed)
	}
	row("one peer", alone)
	for _, name := range []string{"central", "ddp", "zero1", "zero2", "fsdp", "naive", "pipeline"} {
		way := run
		if way.Mesh.Strategy = name; name == "naive" {
			way.Mesh.Strategy, way.Mesh.InFlight = "pipeline", 1
		}
		r, _ := crew{lan: l.lan, hold: onCore, daemons: 1}.train(t, &way)
		if row(name, r); r.StateHash != alone.StateHash {
			t.Errorf("%s has another hash", name)
		}
	}
	r, _ := crew{lan: l.lan, hold: onCore, daemons: 1}.train(t, withIslands(&run, 2, 10, 30))
	row("islands", r)
	t.Log(table)
}

func TestWaysOnLinksPipeline(t *testing.T) {
	run := inMicrobatches(t, 8, 4)
	l := newSlowLAN(t, 2, "20mbit", 5*time.Millisecond)
	alone, _ := crew{lan: l.lan, hold: onCore}.train(t, run)
	both, _ := crew{lan: l.lan, hold: onCore, daemons: 1}.train(t, piped(run))
	checkPlan(t, piped(run), both, nil, "--peers", "2", "--here", "2", "--link", "20Mbit", "--latency", "5ms")
	run.Train.Steps, run.Train.Warmup, run.Mesh.Backups, run.Mesh.Standby = 2, 0, 0, "never"
	sharded, _ := crew{lan: newLAN(t, 2), hold: onCore, daemons: 1}.train(t, run)

	bytes, theirs := sent(both), sent(sharded)
	speed, memory := laterSteps(alone)/laterSteps(both), float64(largest(both))/float64(largest(alone))
	t.Logf("%.1f MB a peer and step, 1/%.0f of fsdp; %.2f times the speed of one peer, in %.2f of its memory",
		bytes/1e6, theirs/bytes, speed, memory)
	if bytes > min(9e6, theirs/50) || speed < 1.5 || memory > 0.6 || both.StateHash != alone.StateHash {
		t.Error("want at most 9 MB and 1/50, 1.5 times the speed, 0.6 of the memory, and the same hash")
	}
}

// The second peer has 0.4 of a core.
func TestWaysOnLinksSlowPeer(t *testing.T) {
	run := inMicrobatches(t, 16, 3, "--lora")
	run.Model.Context = 64
	l := newLAN(t, 2)
	slow := controlGroup(t, "cpu", "slow", map[string]string{"cpu.cfs_quota_us": "40000", "cpu.max": "40000 100000"})
	hold := func(device int) []string {
		return [][]string{onCore(0), append(enterGroup(slow), onCore(1)...)}[device]
	}
	alone, _ := crew{lan: l, hold: hold}.train(t, run)
	both, _ := crew{lan: l, hold: hold, daemons: 1}.train(t, piped(run))
	speed := laterSteps(alone) / laterSteps(both)
	if t.Logf("%.2f times the fast peer alone; the slow one has %s", speed, both.Peers[1].Legs); speed < 1.1 {
		t.Error("want at least 1.1")
	}
}

func TestWaysOnLinksPartOfTheBase(t *testing.T) {
	r, _ := crew{lan: newLAN(t, 2), hold: onCore, daemons: 1}.train(t, piped(inMicrobatches(t, 2, 1, "--lora")))
	share := float64(r.Peers[1].ParentBytes) / (2 * 134_515_008)
	if t.Logf("the joiner has %s, and fetched %.0f%% of the base", r.Peers[1].Legs, 100*share); share == 0 || share > 0.6 {
		t.Error("want at most 60%")
	}
}

// Two homes train the first steps of the run that init writes for their line. They get one peer's model, so its loss.
func TestWaysOnLinksTwoHomes(t *testing.T) {
	for flag, want := range map[string]float64{"--lora=true": 1.6, "--lora=false": 1.5} {
		t.Run(flag, func(t *testing.T) {
			line := slices.Concat(onCore(0), []string{self(t), "init", flag, "--data", longText(t), "--from",
				reftest.Model(t, "SmolLM2-135M"), "--peers=2", "--link=20Mbit", "--latency=50ms"})
			p, text := startCommand(t, line[0], line[1:]...), ""
			for line := range p.stdout {
				text += line + "\n"
			}
			run, err := runfile.Parse([]byte(text))
			if t.Log(p.stderr); err != nil || strings.Contains(p.stderr.String(), "only slow") {
				t.Fatal("want a run file for two peers:", err)
			}
			run.Train.Steps, run.Train.Warmup, run.Train.EvalEvery, run.Data.Eval = 3, 1, 0, 2
			l := newSlowLAN(t, 2, "20mbit", 50*time.Millisecond)
			alone, _ := crew{lan: l.lan, hold: onCore}.train(t, &run)
			both, _ := crew{lan: l.lan, hold: onCore, daemons: 1}.train(t, &run)
			speed := laterSteps(alone) / laterSteps(both)
			t.Logf("%s with a batch of %d: %.2f times as fast; held-out loss %.4f, and %.4f alone", both.Strategy,
				run.Train.Batch, speed, both.Eval.Loss, alone.Eval.Loss)
			if both.StateHash != alone.StateHash || speed < want {
				t.Errorf("want the same model, %v times as fast", want)
			}
		})
	}
}
