package integration

import (
	"context"
	"errors"
	"flag"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"shoal"
	"shoal/fsdp"
	"shoal/internal/island"
	"shoal/internal/task"
	"shoal/internal/task/tasktest"
	"shoal/internal/testing/tier"
)

var honestRuns = flag.Int("honest", 4, "number of runs in TestReplayOfHonestRuns")

// replayed returns the stretches that are wrong, and how many there are in all.
func replayed(t *testing.T, cfg shoal.Config, from, to int) (wrong []shoal.Stretch, all int) {
	t.Helper()
	cfg.Cores = 1
	err := shoal.Replay(t.Context(), cfg, from, to, func(s shoal.Stretch) {
		if all++; s.Wrong != "" {
			wrong = append(wrong, s)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	return wrong, all
}

// keeping returns n peers of a run that keeps all its checkpoints in dir.
func keeping(run *shoal.RunFile, n, every int, dir string) []shoal.Config {
	run.Checkpoint.Every, run.Checkpoint.Keep = every, 1000
	list := peers(n, func(_ int, c *shoal.Config) { c.Checkpoint = dir })
	list[0].RunFile = run
	return list
}

func TestReplayOfHonestRuns(t *testing.T) {
	tier.NeedFull(t)
	for seed := range *honestRuns {
		run, dir := tasktest.Small(), t.TempDir()
		run.Train.Seed, run.Train.Steps, run.Train.EvalEvery = uint64(seed), 24, 5
		switch seed % 4 {
		case 1:
			onIslands(run)
		case 2:
			run.Train.Keep, run.Precision.Reduce = "best", "fixed16"
		case 3:
			run.Mesh.Strategy, run.Mesh.Wrap = "zero2", "layers:2"
		}
		runTogether(t, keeping(run, 1+seed%3, 12, dir)...)
		if wrong, all := replayed(t, shoal.Config{Checkpoint: dir}, 0, 0); len(wrong) > 0 || all != 2 {
			t.Errorf("seed %d: %d stretches, of which %+v are wrong", seed, all, wrong)
		}
	}
}

// flipping flips one bit of one gradient on its way to its owner. Nothing in a run notices that.
type flipping struct {
	fsdp.TimedComm
	now *atomic.Bool
	bit int
}

func (c flipping) Give(ctx context.Context, kind fsdp.Kind, tag uint32, parts [][]byte, count int) func() error {
	i := slices.IndexFunc(parts, func(p []byte) bool { return len(p) > 0 })
	if kind == fsdp.Gradient && i >= 0 && c.now.CompareAndSwap(true, false) {
		parts = slices.Clone(parts)
		parts[i] = slices.Clone(parts[i])
		parts[i][c.bit/8] ^= 1 << (c.bit % 8)
	}
	return c.TimedComm.Give(ctx, kind, tag, parts, count)
}

func TestReplayFindsAFlippedBit(t *testing.T) {
	tier.NeedFull(t)
	t.Run("large", func(t *testing.T) { findFlippedBit(t, 22, 440) })
	// A small error may be rounded away in the parameters, and lie in the optimizer's state for a while.
	t.Run("small", func(t *testing.T) { findFlippedBit(t, 12, 500) })
}

// findFlippedBit flips a bit in step 437 of 1,000. The replay must see a difference by the given step.
func findFlippedBit(t *testing.T, bit, by int) {
	const flipped = 437
	run, dir := tasktest.Small(), t.TempDir()
	run.Model.Depth, run.Train.Steps, run.Mesh.Standby = 1, 1000, "never"
	cfgs := keeping(run, 2, 100, dir)
	var now atomic.Bool
	cfgs[0].Progress = func(p shoal.Progress) { now.CompareAndSwap(false, p.Step == flipped-1) }
	for i := range cfgs {
		hooksOf(&cfgs[i]).WrapComm = func(c fsdp.TimedComm) fsdp.Comm { return flipping{c, &now, bit} }
	}
	runTogether(t, cfgs...)
	wrong, all := replayed(t, shoal.Config{Checkpoint: dir}, 0, 0)
	if all != 10 || len(wrong) != 1 || wrong[0].From != 400 || wrong[0].Last < flipped || wrong[0].Last > by {
		t.Fatalf("%d stretches, of which %+v are wrong", all, wrong)
	}
	if t.Logf("%+v", wrong[0]); by == 440 && wrong[0].First != 431 {
		t.Error("want the first difference in steps 431 to 440")
	}
	if wrong, all := replayed(t, shoal.Config{Checkpoint: dir}, 500, 700); len(wrong) > 0 || all != 2 {
		t.Errorf("from step 500 to 700: %d stretches, of which %+v are wrong", all, wrong)
	}
}

func TestReplayFindsAWrongIsland(t *testing.T) {
	run, dir := onIslands(tasktest.Small()), t.TempDir()
	run.Train.Steps = 24
	cfgs, results := keeping(run, 1, 8, dir), 0
	hooksOf(&cfgs[0]).Tamper = func(res *island.Result) *island.Result {
		if results++; results == 14 {
			return flipBit(res)
		}
		return res
	}
	runTogether(t, cfgs...)
	wrong, all := replayed(t, shoal.Config{Checkpoint: dir}, 0, 0)
	if all != 3 || len(wrong) != 1 || wrong[0].First != 13 || wrong[0].Last != 16 {
		t.Errorf("%d stretches, of which %+v are wrong", all, wrong)
	}
}

// With other inputs every step would look wrong, so Replay must refuse them.
func TestReplayNeedsTheRunsInputs(t *testing.T) {
	run, dir := tuning(t, tasktest.Parent(t, tasktest.TinyLlama, task.BuildModel)), t.TempDir()
	run.Train.Steps = 4
	runTogether(t, keeping(run, 1, 2, dir)...)
	right := shoal.Config{Checkpoint: dir, Files: run.Data.Path, From: run.Model.From}
	if wrong, all := replayed(t, right, 0, 0); len(wrong) > 0 || all != 2 {
		t.Errorf("%d stretches, of which %+v are wrong", all, wrong)
	}
	for want, change := range map[string]func(c *shoal.Config, from *int){
		"give that model's folder": func(c *shoal.Config, _ *int) { c.From = "" },
		"not the files":            func(c *shoal.Config, _ *int) { c.Files = "../README.md" },
		"there is no checkpoint":   func(c *shoal.Config, _ *int) { c.Checkpoint = t.TempDir() },
		"use one of 0, 2, 4":       func(_ *shoal.Config, from *int) { *from = 3 },
		"nothing to check":         func(_ *shoal.Config, from *int) { *from = 4 },
	} {
		cfg, from := right, 0
		change(&cfg, &from)
		err := shoal.Replay(t.Context(), cfg, from, 0, func(s shoal.Stretch) { t.Errorf("got %+v", s) })
		if _, wrong := errors.AsType[*shoal.ConfigError](err); !wrong || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
	}
}

// testdata/islands has a checkpoint of version 2, which every later release must read and reproduce.
func TestIslandsCheckpointOpens(t *testing.T) {
	dir := copyFolder(t, "../testdata/islands")
	if wrong, all := replayed(t, shoal.Config{Checkpoint: dir}, 0, 0); len(wrong) > 0 || all != 1 {
		t.Errorf("%d stretches, of which %+v are wrong", all, wrong)
	}
	list, err := shoal.Checkpoints(dir)
	if err != nil {
		t.Fatal(err)
	}
	run, err := shoal.ParseRunFile([]byte(list[0].RunFile))
	if err != nil {
		t.Fatal(err)
	}
	cfgs := islandPeers(&run, 1, 1)
	cfgs[0].Checkpoint = t.TempDir()
	want := runTogether(t, cfgs...)[0]
	cfgs[0].Checkpoint, cfgs[0].Resume = dir, true
	got := runTogether(t, cfgs...)[0]
	if sameRun(t, want, got); got.ResumedStep != 8 {
		t.Errorf("resumed at step %d, want 8", got.ResumedStep)
	}
}

func TestReplayLeavesOutUnusableCheckpoints(t *testing.T) {
	dir, other := t.TempDir(), t.TempDir()
	for steps, dir := range map[int]string{17: dir, 20: other} {
		run := tasktest.Small()
		run.Train.Steps = steps
		runTogether(t, keeping(run, 1, 4, dir)...)
	}
	const stranger = "step-000000020"
	err := errors.Join(os.Rename(filepath.Join(other, stranger), filepath.Join(dir, stranger)),
		os.Truncate(filepath.Join(dir, "step-000000008", "manifest.json"), 100))
	if err != nil {
		t.Fatal(err)
	}
	var said notices
	if wrong, all := replayed(t, shoal.Config{Checkpoint: dir, OnNotice: said.add}, 0, 0); len(wrong) > 0 || all != 3 {
		t.Errorf("%d stretches, of which %+v are wrong", all, wrong)
	}
	for _, want := range []string{"step 8 is left out", "belongs to another run", "after step 16 have no checkpoint"} {
		if said.count(want) != 1 {
			t.Errorf("%q is missing from %q", want, said.lines)
		}
	}
}
