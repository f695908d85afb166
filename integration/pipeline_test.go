package integration

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"shoal"
	"shoal/fsdp"
	"shoal/internal/task"
	"shoal/internal/task/tasktest"
	"shoal/internal/testing/speed"
	"shoal/internal/testing/tier"
	"shoal/runfile"
)

// piped returns the settings of n peers that split the small run by layers.
func piped(n int, change func(i int, c *shoal.Config)) []shoal.Config {
	return peers(n, func(i int, c *shoal.Config) {
		if i == 0 {
			c.RunFile.Mesh.Strategy = "pipeline"
		}
		change(i, c)
	})
}

// The peers' legs cover the model, and the formulas give their bytes.
func TestPipeline(t *testing.T) {
	tier.NeedFull(t)
	for backups := range 2 {
		t.Run(fmt.Sprint(backups, " backups"), func(t *testing.T) {
			run := runfile.Default()
			run.Model.Depth, run.Train.Steps, run.Train.Microbatch, run.Train.Warmup, run.Data.Eval = 6, 4, 4, 1, 64
			run.Mesh.Backups, run.Wire.Packing = backups, "off"
			want := runTogether(t, shoal.Config{RunFile: &run, Cores: 1})[0]
			run.Mesh.Strategy = "pipeline"
			r := runTogether(t, peers(2, func(i int, c *shoal.Config) {
				if i == 0 {
					c.RunFile = &run
				}
			})...)[0]
			sameRun(t, want, r)
			if p := r.Plan; !near(p.Rest.Measured, p.Rest.Planned, 0.05) ||
				!near(p.Received.Measured, p.Received.Planned, 0.05) {
				t.Errorf("the formulas are off: %+v", p)
			}
			if legs := r.Peers[0].Legs + r.Peers[1].Legs; !strings.HasPrefix(legs, "embedding") ||
				strings.Count(legs, "head") != 1 {
				t.Errorf("the peers computed %q and %q", r.Peers[0].Legs, r.Peers[1].Legs)
			}
		})
	}
}

// With LoRA, a peer fetches only its blocks of the base.
func TestPipelineFetchesItsPart(t *testing.T) {
	tier.NeedFull(t)
	shape := runfile.Model{Type: "gpt", Vocab: 320, Context: 16, Dim: 192, Depth: 16, Heads: 2}
	run := tuning(t, tasktest.Parent(t, shape, task.BuildModel))
	run.LoRA, run.Train.Steps = runfile.LoRA{Rank: 2, Alpha: 4, Targets: runfile.AllLinear, Base: "fp32"}, 6
	want := runTogether(t, shoal.Config{RunFile: run, Cores: 1})[0]
	size := want.Peers[0].BaseBytes

	run.Mesh.Strategy = "pipeline"
	cfgs := peers(2, func(_ int, c *shoal.Config) { c.Cache = t.TempDir() })
	cfgs[0].RunFile = run
	got := runTogether(t, cfgs...)[0]
	sameRun(t, want, got)
	const ends = 3 << 20 // chunks that hold other blocks too, and the embedding
	a, b := got.Peers[0], got.Peers[1]
	if a.BaseBytes+b.BaseBytes > size+ends || b.ParentBytes < b.BaseBytes || b.ParentBytes > b.BaseBytes+ends {
		t.Errorf("of %d bytes, the peers keep %d and %d; the second fetched %d", size, a.BaseBytes, b.BaseBytes,
			b.ParentBytes)
	}
}

// The centre sends the parameters to two others, and each of those sends a gradient of the same size back.
func TestCentral(t *testing.T) {
	tier.NeedFull(t)
	speed.Mark(t)
	run := runfile.Default()
	run.Train.Steps, run.Train.Warmup, run.Train.Batch, run.Train.Microbatch, run.Data.Eval = 20, 1, 12, 1, 1
	run.Precision.Params, run.Mesh.Backups, run.Mesh.Standby, run.Wire.Packing = "fp32", 0, "never", "off"
	want := runTogether(t, shoal.Config{RunFile: &run, Cores: 1})[0]
	run.Mesh.Strategy = "central"
	cfgs := peers(3, nil)
	cfgs[0].RunFile = &run
	r := runTogether(t, cfgs...)[0]
	if sameRun(t, want, r); r.Peers[0].ParametersOwned != r.ModelParameters {
		t.Errorf("rank 0 owns %d of %d parameters", r.Peers[0].ParametersOwned, r.ModelParameters)
	}
	for _, p := range r.Peers[1:] {
		times := float64(r.Peers[0].BytesSent) / float64(p.BytesSent)
		t.Logf("rank 0 sent %.2f times as much as rank %d", times, p.Rank)
		speed.Limit(t, near(times, 2, 0.1), "want twice")
	}
}

// A leg that hangs while its peer sends heartbeats goes to its backup.
func TestPipelineHangs(t *testing.T) {
	tier.NeedFull(t)
	t.Parallel()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	var hung atomic.Int64
	var ended atomic.Bool
	over := make(chan struct{})
	reports, errs := runAll(ctx, func() {}, piped(3, func(i int, c *shoal.Config) {
		if i == 0 {
			c.Slow = 32 // so that the others get legs
		}
		c.At = func(p fsdp.Point) {
			if i > 0 && p.Step == 3 && p.Passes > 0 && hung.CompareAndSwap(0, int64(i)) {
				select {
				case <-over:
				case <-ctx.Done():
				}
			}
			if p.Step == 10 && ended.CompareAndSwap(false, true) {
				close(over)
			}
		}
	}))
	if errs[0] != nil {
		t.Fatal(errs[0])
	}
	r := reports[0]
	if r.StateHash != golden(t) || len(r.Views) < 2 || !strings.Contains(r.Views[1].Reason, "held the others up") {
		t.Errorf("state %s, views %+v, want %s after peer %d was removed", r.StateHash, r.Views, golden(t), hung.Load())
	}
}

// A model that fits no peer is planned as a pipeline without backups, and with less traffic than sharded steps.
func TestPlanOfPipeline(t *testing.T) {
	tier.NeedFull(t)
	run := runfile.Default()
	run.Model.Dim, run.Model.Heads, run.Model.Depth, run.Train.Batch, run.Train.Microbatch = 256, 4, 12, 8, 8
	plan := func(run runfile.Run, shared bool) *shoal.Plan {
		p, err := shoal.MakePlan(t.Context(), smallPlan(func(c *shoal.PlanConfig) {
			c.RunFile, c.Memory, c.Link, c.SharedLink = &run, 128<<20, 20e6, shared
		}))
		if err != nil {
			t.Fatal(err)
		}
		return p
	}
	sharded := plan(run, false)
	options := sharded.Options.Sorted()
	if sharded.Fits || len(options) != 1 || options[0].Mode != "pipeline" {
		t.Fatalf("the options are %+v", options)
	}
	_, err := shoal.Run(t.Context(), shoal.Config{RunFile: &run, Memory: 128 << 20, Listen: loopback})
	if err == nil || !strings.Contains(err.Error(), "2 like this one would do, with mesh.strategy: pipeline") {
		t.Errorf("one peer alone: %v", err)
	}
	run = options[0].Apply(run)
	p := plan(run, false)
	if !p.Fits || p.Strategy != "pipeline" || p.Backups != 0 || p.Microbatches != 8 ||
		50*p.StepTraffic > sharded.StepTraffic || p.StepSeconds <= p.ComputeSeconds ||
		!slices.ContainsFunc(p.Options.Sorted(), func(o shoal.PlanOption) bool { return o.Mode == "pipeline" }) {
		t.Errorf("the plan is %+v", p)
	}
	if wifi := plan(run, true); !near(*wifi.NetworkSeconds, 2**p.NetworkSeconds, 0.01) {
		t.Errorf("two links are busy for %v s each, but a shared one for %v s", *p.NetworkSeconds, *wifi.NetworkSeconds)
	}
}
