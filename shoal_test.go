package shoal

import (
	"bytes"
	"context"
	"flag"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"shoal/fsdp"
	"shoal/internal/place"
	"shoal/kernel/cpu/gemm"
	"shoal/runfile"
)

var update = flag.Bool("update", false, "rewrite the golden hash")

// small returns a run that takes about a second: width 16, depth 3, 30 steps.
func small() *RunFile {
	r := runfile.Default()
	r.Model.Dim, r.Model.Depth, r.Model.Heads = 16, 3, 2
	r.Train.Steps, r.Train.Batch, r.Train.Microbatch, r.Train.Warmup = 30, 16, 4, 3
	r.Data.Samples, r.Data.Eval = 100, 50 // an epoch of 7 steps, the last one short
	return &r
}

// together runs cfgs in this process, over real streams on loopback: the first starts the run, the others join it.
func together(t testing.TB, cfgs ...Config) []*Report {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 5*time.Minute)
	defer cancel()
	reports, errs := runAll(ctx, cancel, cfgs)
	for i, err := range errs {
		if err != nil && !strings.Contains(err.Error(), "cancel") {
			t.Fatalf("peer %d: %v", i, err)
		}
	}
	return reports
}

// runAll runs cfgs until all have ended. The first starts the run and the others join. Any error calls cancel.
func runAll(ctx context.Context, cancel func(), cfgs []Config) ([]*Report, []error) {
	reports := make([]*Report, len(cfgs))
	errs := make([]error, len(cfgs))
	link := make(chan string, 1)
	var wg sync.WaitGroup
	for i, cfg := range cfgs {
		cfg.Listen = []string{"/ip4/127.0.0.1/tcp/0"}
		wg.Go(func() {
			if i == 0 {
				cfg.Peers = len(cfgs)
				cfg.OnLink = func(l string) { link <- l }
			} else {
				select {
				case cfg.Link = <-link:
					link <- cfg.Link
				case <-ctx.Done():
				}
			}
			if reports[i], errs[i] = Run(ctx, cfg); errs[i] != nil {
				cancel()
			}
		})
	}
	wg.Wait()
	return reports, errs
}

// peers returns n configurations of the small run with equal memory.
func peers(n int, change func(i int, c *Config)) []Config {
	var list []Config
	for i := range n {
		c := Config{Memory: 1 << 30, Cores: 1}
		if i == 0 {
			c.RunFile = small()
		}
		if change != nil {
			change(i, &c)
		}
		list = append(list, c)
	}
	return list
}

func sameRun(t *testing.T, want, got *Report) {
	t.Helper()
	if got.StateHash != want.StateHash {
		t.Errorf("state hash %s, want %s", got.StateHash, want.StateHash)
	}
	if !slices.Equal(got.Loss, want.Loss) {
		t.Errorf("losses %v, want %v", got.Loss, want.Loss)
	}
	if *got.Eval != *want.Eval {
		t.Errorf("evaluation %+v, want %+v", got.Eval, want.Eval)
	}
}

// golden returns the committed state hash of the small run.
func golden(t testing.TB) string {
	t.Helper()
	text, err := os.ReadFile("testdata/small.hash")
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(text))
}

// TestOneRunOneHash changes one factor at a time. The hash is also committed, so that other architectures, other
// instruction sets and the noasm build must match it.
func TestOneRunOneHash(t *testing.T) {
	want := together(t, peers(1, nil)...)[0]
	if *update {
		if err := os.WriteFile("testdata/small.hash", []byte(want.StateHash+"\n"), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got := golden(t); got != want.StateHash {
		t.Errorf("the small run's state hash is %s, want %s: a change moved the numbers", want.StateHash, got)
	}
	if first, last := want.Loss[0], want.Loss[29]; !(last < first) {
		t.Errorf("loss went from %v to %v", first, last)
	}

	type test struct {
		name   string
		n      int
		change func(i int, c *Config)
	}
	mesh := func(f func(m *runfile.Mesh)) func(int, *Config) {
		return func(i int, c *Config) {
			if i == 0 {
				f(&c.RunFile.Mesh)
			}
		}
	}
	packing := func(p string) func(int, *Config) {
		return func(i int, c *Config) {
			if i == 0 {
				c.RunFile.Wire.Packing = p
			}
		}
	}
	weights := func(w ...int64) func(int, *Config) { return func(i int, c *Config) { c.Memory = w[i] << 30 } }
	tests := []test{
		{"again", 1, nil},
		{"2 peers", 2, nil},
		{"3 peers", 3, nil},
		{"5 peers", 5, nil},
		{"weights 5,1,1", 3, weights(5, 1, 1)},
		{"ddp", 2, mesh(func(m *runfile.Mesh) { m.Strategy = "ddp" })},
		{"zero1", 2, mesh(func(m *runfile.Mesh) { m.Strategy = "zero1" })},
		{"zero2", 3, mesh(func(m *runfile.Mesh) { m.Strategy = "zero2" })},
		{"wrap", 3, mesh(func(m *runfile.Mesh) { m.Wrap = "layers:2" })},
		{"reshard true", 3, mesh(func(m *runfile.Mesh) { m.Reshard = "true" })},
		{"reshard false", 2, mesh(func(m *runfile.Mesh) { m.Reshard = "false" })},
		{"recompute always", 2, mesh(func(m *runfile.Mesh) { m.Recompute = "always" })},
		{"recompute never", 2, mesh(func(m *runfile.Mesh) { m.Recompute = "never" })},
		{"packing on", 2, packing("on")},
		{"packing off", 2, packing("off")},
		{"all at once", 3, func(i int, c *Config) {
			weights(5, 1, 1)(i, c)
			c.Kernel = gemm.Paths()[i%len(gemm.Paths())]
			mesh(func(m *runfile.Mesh) { m.Reshard, m.Recompute = "false", "always" })(i, c)
			packing("on")(i, c)
		}},
	}
	for _, path := range gemm.Paths() {
		tests = append(tests, test{"kernel " + path, 1, func(_ int, c *Config) { c.Kernel = path }})
	}
	for _, c := range tests {
		t.Run(c.name, func(t *testing.T) {
			var samples int64
			lives := make([]*Live, c.n)
			reports := together(t, peers(c.n, func(i int, cfg *Config) {
				if c.change != nil {
					c.change(i, cfg)
				}
				cfg.OnLive = func(l *Live) { lives[i] = l }
			})...)
			for _, got := range reports {
				sameRun(t, want, got)
			}
			var told, computed []int64
			for i, p := range reports[0].Peers {
				samples += p.Samples
				computed = append(computed, p.Samples)
				told = append(told, lives[i].Computed())
			}
			slices.Sort(computed)
			slices.Sort(told)
			if !slices.Equal(told, computed) { // sorted, because the peers' order need not match their ranks
				t.Errorf("Live.Computed returns %v samples, the report has %v", told, computed)
			}
			if want := int64(4*100 + 32); samples != want { // 30 steps are four epochs and two batches
				t.Errorf("peers computed %d samples, want %d", samples, want)
			}
		})
	}
}

// fixed16 gives one hash for any number of peers. fp32 warns that it doesn't.
func TestReduceOverStreams(t *testing.T) {
	run := func(n int, reduce string, log *bytes.Buffer) *Report {
		return together(t, peers(n, func(i int, c *Config) {
			if i == 0 {
				c.RunFile.Precision.Reduce = reduce
				c.Log = slog.New(slog.NewTextHandler(log, &slog.HandlerOptions{Level: slog.LevelWarn}))
			}
		})...)[0]
	}
	var quiet, loud bytes.Buffer
	one, three := run(1, "fixed16", &quiet), run(3, "fixed16", &quiet)
	sameRun(t, one, three)
	const says = "precision.reduce fp32: the result depends on the peers"
	float := run(2, "fp32", &loud)
	if strings.Contains(quiet.String(), "depends on the peers") || strings.Count(loud.String(), says) != 1 ||
		!strings.Contains(float.Warning(), says) {
		t.Errorf("fixed16 logs %q, fp32 %q and reports %q", quiet.String(), loud.String(), float.Warning())
	}
	if float.Reduce != "fp32" || float.StateHash == one.StateHash || !(float.Loss[29] < float.Loss[0]) {
		t.Errorf("fp32 reported as %s, from loss %v to %v", float.Reduce, float.Loss[0], float.Loss[29])
	}
}

// allComputed repeats a run until every peer has computed in every step and received at least want bytes. On a busy
// machine, a peer that is briefly slow gets no work in a step or in the evaluation, and then gathers nothing.
func allComputed(t *testing.T, want []int64, run func() *Report) *Report {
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

// TestReceivedBytes compares the bytes counted on the peers' streams with the formula in docs/costs.md.
func TestReceivedBytes(t *testing.T) {
	for _, c := range []struct{ strategy, reshard, reduce string }{
		{"fsdp", "auto", "fixed32"}, {"fsdp", "true", "fixed32"}, {"zero2", "auto", "fixed32"},
		{"zero1", "auto", "fixed32"}, {"ddp", "auto", "fixed32"}, {"fsdp", "true", "fixed16"},
		{"ddp", "auto", "fixed16"}, {"fsdp", "auto", "fp32"}, {"ddp", "auto", "bf16"},
	} {
		t.Run(c.strategy+" "+c.reshard+" "+c.reduce, func(t *testing.T) {
			run := runfile.Default()
			run.Train.Steps, run.Train.Warmup, run.Data.Eval = 4, 1, 64
			run.Mesh.Strategy, run.Mesh.Reshard, run.Precision.Reduce, run.Wire.Packing = c.strategy, c.reshard, c.reduce, "off"
			task, err := newTask(t.Context(), run, Config{})
			if err != nil {
				t.Fatal(err)
			}
			cfg := task.training()
			alike := place.Peer{Weight: 1, Keep: true}
			backups := run.Mesh.Backups
			if c.strategy == "ddp" {
				backups = place.All
			}
			at := place.Start(task.ranges(), []place.Peer{alike, alike, alike}, backups)
			var retried []int
			if fsdp.Format(c.reduce).Exact() {
				retried = []int{0}
			}
			want := make([]int64, 3)
			for r := range want {
				cfg.Start.View = &fsdp.View{Rank: r, Size: len(want), Owner: at.Owner, Backups: at.Backups}
				want[r] = fsdp.Received(&cfg, retried)
			}
			report := allComputed(t, want, func() *Report {
				return together(t, peers(len(want), func(i int, c *Config) {
					if i == 0 {
						c.RunFile = &run
					}
				})...)[0]
			})
			for r, p := range report.Peers {
				if d := float64(p.BytesReceived)/float64(want[r]) - 1; d > 0.05 {
					t.Errorf("rank %d received %d bytes, the formula says %d: %+.1f%%", r, p.BytesReceived, want[r], 100*d)
				}
			}
		})
	}
}

// Gathered units are kept for a small model and dropped for a large one, unless the run file says otherwise.
func TestReshardAuto(t *testing.T) {
	for _, c := range []struct {
		reshard, strategy string
		dim               int
		keep              bool
	}{
		{"auto", "fsdp", 64, true}, {"true", "fsdp", 64, false}, {"auto", "zero2", 64, false},
		{"auto", "fsdp", 512, false}, {"false", "fsdp", 512, true},
	} {
		run := runfile.Default()
		run.Mesh.Reshard, run.Mesh.Strategy, run.Model.Dim = c.reshard, c.strategy, c.dim
		task, err := newTask(t.Context(), run, Config{})
		if err != nil {
			t.Fatal(err)
		}
		if got := task.training().KeepGathered; got != c.keep {
			t.Errorf("%+v: keeps gathered units: %v", c, got)
		}
	}
}

// TestPrefetchOverStreams checks in a trace that the next unit is requested before the current one is finished, and
// that gradients are sent during the backward pass of other units.
func TestPrefetchOverStreams(t *testing.T) {
	var mu sync.Mutex
	var events []fsdp.Event
	together(t, peers(2, func(i int, c *Config) {
		if i == 0 {
			c.RunFile.Mesh.Backups = 0 // otherwise both peers would hold everything and gather nothing
			c.RunFile.Mesh.Standby = "never"
			c.Slow = 8 // so that the other peer gets work even if it is briefly starved of CPU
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
