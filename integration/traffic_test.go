package integration

import (
	"sync"
	"testing"

	"shoal"
	"shoal/fsdp"
	"shoal/internal/place"
	"shoal/internal/task"
	"shoal/internal/testing/tier"
	"shoal/runfile"
)

// allComputed repeats a run until every peer has computed in every step and received at least want bytes. On a busy
// machine, a peer that is briefly slow gets no work in a step or in the evaluation, and then gathers nothing.
func allComputed(t *testing.T, want []int64, run func() *shoal.Report) *shoal.Report {
	t.Helper()
	for range 10 {
		r := run()
		idle := false
		for i, p := range r.Peers {
			idle = idle || p.StepsComputed < r.Steps || p.BytesReceived < want[i]
		}
		if !idle {
			return r
		}
	}
	t.Fatalf("in each of ten runs a peer was idle for a step or received less than %d bytes: "+
		"the formula is wrong or this machine is too busy", want)
	return nil
}

// TestReceivedBytes compares the bytes counted on the peers' streams with the formula in docs/reference/costs.md.
func TestReceivedBytes(t *testing.T) {
	tier.NeedFull(t)
	for _, c := range []struct{ strategy, reshard, reduce string }{
		{"fsdp", "auto", "fixed32"}, {"fsdp", "true", "fixed32"}, {"zero2", "auto", "fixed32"},
		{"zero1", "auto", "fixed32"}, {"ddp", "auto", "fixed32"}, {"fsdp", "true", "fixed16"},
		{"ddp", "auto", "fixed16"}, {"fsdp", "auto", "fp32"}, {"ddp", "auto", "bf16"},
	} {
		t.Run(c.strategy+" "+c.reshard+" "+c.reduce, func(t *testing.T) {
			run := runfile.Default()
			run.Train.Steps, run.Train.Warmup, run.Data.Eval = 4, 1, 64
			run.Mesh.Strategy, run.Mesh.Reshard, run.Precision.Reduce, run.Wire.Packing = c.strategy, c.reshard, c.reduce, "off"
			tk, err := task.New(t.Context(), run, task.Inputs{})
			if err != nil {
				t.Fatal(err)
			}
			cfg := tk.EngineConfig()
			alike := place.Peer{Weight: 1, Keep: true}
			backups := run.Mesh.Backups
			if c.strategy == "ddp" {
				backups = place.All
			}
			at := place.Start(tk.Ranges(), []place.Peer{alike, alike, alike}, backups)
			var retried []int
			if fsdp.Format(c.reduce).Exact() {
				retried = []int{0}
			}
			want := make([]int64, 3)
			for r := range want {
				cfg.Start.View = &fsdp.View{Rank: r, Size: len(want), Owner: at.Owner, Backups: at.Backups}
				want[r] = fsdp.Received(&cfg, retried)
			}
			got := allComputed(t, want, func() *shoal.Report {
				return runTogether(t, peers(len(want), func(i int, c *shoal.Config) {
					if i == 0 {
						c.RunFile = &run
					}
				})...)[0]
			})
			for r, p := range got.Peers {
				if d := float64(p.BytesReceived)/float64(want[r]) - 1; d > 0.05 {
					t.Errorf("rank %d received %d bytes, the formula says %d: %+.1f%%", r, p.BytesReceived, want[r], 100*d)
				}
			}
		})
	}
}

// TestPrefetchOverStreams checks in a trace that the next unit is requested before the current one is finished, and
// that gradients are sent during the backward pass of other units.
func TestPrefetchOverStreams(t *testing.T) {
	tier.NeedFull(t)
	var mu sync.Mutex
	var events []fsdp.Event
	runTogether(t, peers(2, func(i int, c *shoal.Config) {
		if i == 0 {
			c.RunFile.Mesh.Backups = 0 // otherwise both peers would hold everything and gather nothing
			c.Slow = 8                 // so that the other peer gets work even if it is briefly starved of CPU
		}
		if i == 1 {
			c.Trace = func(e fsdp.Event) {
				mu.Lock()
				defer mu.Unlock()
				events = append(events, e)
			}
		}
	})...)
	type key struct {
		kind fsdp.EventKind
		unit int
	}
	ahead, overlapped := 0, 0
	for step := 1; step < 30; step++ { // step 0 is tried twice
		seen := map[key][]fsdp.Event{}
		for _, e := range events {
			if e.Step == step {
				k := key{e.Kind, e.Unit}
				seen[k] = append(seen[k], e)
			}
		}
		if len(seen[key{fsdp.TraceForward, 0}]) == 0 {
			continue // no work: an epoch's last batch is one microbatch, and a slow peer may be skipped
		}
		for u := 1; u < 3; u++ {
			next, now := seen[key{fsdp.TraceGather, u + 1}], seen[key{fsdp.TraceForward, u}]
			if len(next) < 1 || len(now) < 1 || next[0].Start >= now[0].End {
				t.Fatalf("step %d: unit %d was not asked for before unit %d was computed: %v, %v", step, u+1, u, next, now)
			}
			ahead++
			reduce, back := seen[key{fsdp.TraceReduce, u + 1}], seen[key{fsdp.TraceBackward, u}]
			if len(reduce) == 1 && reduce[0].Start < back[0].End && reduce[0].End > back[0].Start {
				overlapped++
			}
		}
	}
	if ahead < 20 {
		t.Errorf("this peer computed in %d steps of 29", ahead/2)
	}
	// An engine that waited for each reduction would show no overlap at all.
	if overlapped < 5 {
		t.Errorf("%d of %d reductions overlapped the next unit's backward pass", overlapped, ahead)
	}
}
