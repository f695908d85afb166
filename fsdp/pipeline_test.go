package fsdp

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"shoal/kernel"
	"shoal/model"
	"shoal/model/vit"
)

// Whatever the cuts, the window and the frozen tensors, a pipeline has the result of one peer, and frees what it takes.
func TestPipelineHash(t *testing.T) {
	frozen := []string{"", "wte.weight", "wte.weight wpe.weight h.0.*", "w?e.weight h.*", "ln_f.* wte.weight h.1.*"}
	for seed := range 40 {
		if testing.Short() && seed%5 > 0 {
			continue
		}
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			rng, s := rand.New(rand.NewPCG(uint64(seed), 44)), base(t)
			if seed%2 == 0 {
				s = language(t)
				s.frozen, _ = FrozenBy(frozen[seed/2%len(frozen)])
			}
			s.hyper.Reduce, s.hyper.EvalEvery = []Format{Fixed32, Fixed16}[rng.IntN(2)], 2*rng.IntN(2)
			s.params = []kernel.DType{kernel.BF16, kernel.F32}[rng.IntN(2)]
			s.hyper.Batch = []int{s.hyper.Batch, s.hyper.Microbatch}[rng.IntN(5)/4] // several rounds in an evaluation
			want := s.mustRun(t)[0]

			s.strategy, s.named, s.weights, s.backups = Pipeline, true, nil, rng.IntN(3)
			for range 1 + rng.IntN(6) {
				s.weights = append(s.weights, 1+rng.Int64N(2))
			}
			s.keep, s.exporting = rng.IntN(2) == 0, true
			s.recompute = []Recompute{RecomputeNever, RecomputeAlways, RecomputeAuto}[rng.IntN(3)]
			window, offload := []int{0, 1, 2, 100}[rng.IntN(4)], rng.IntN(4) == 0
			if offload {
				offloaded(&s)
			}
			s.change = func(_ int, c *Config) { c.InFlight, c.Offload, c.AuditEvery = window, offload, 1 }
			results, devices, err := s.run(t)
			if err != nil {
				t.Fatal(err)
			}
			for r, got := range results {
				same(t, want, got)
				if n := devices[r].Meter().Live(kernel.Activations); n != 0 {
					t.Errorf("rank %d still has %d bytes of activations", r, n)
				}
			}
		})
	}
}

func TestCentralHash(t *testing.T) {
	s := base(t)
	want := s.mustRun(t)[0]
	s.strategy, s.keep, s.named, s.weights, s.backups = Central, true, true, []int64{1, 3, 1}, 1
	for r, got := range s.mustRun(t) {
		if same(t, want, got); (got.Owned > 0) != (r == 0) || got.Samples == 0 {
			t.Errorf("rank %d owns %d parameters, and has computed %d samples", r, got.Owned, got.Samples)
		}
	}
}

// Each member dies in each phase, once with a newcomer whose fills are under way.
func TestPipelineDeaths(t *testing.T) {
	want := base(t).mustRun(t)[0]
	for _, strategy := range []Strategy{Pipeline, Central} {
		for victim := range 3 {
			for _, phase := range []string{PhaseGather, PhaseForward, PhaseBackward, PhaseReduce, PhaseReady, PhaseCommit} {
				t.Run(fmt.Sprint(strategy, " ", victim, " ", phase), func(t *testing.T) {
					t.Parallel()
					d := &scenario{setup: base(t), fillRanges: 3}
					d.strategy, d.named, d.weights, d.backups = strategy, true, []int64{1, 1, 1}, 1
					d.at = func(d *scenario, member int, p Point) {
						if p.Step == 1 && d.first("join") {
							d.join(3)
						}
						if member == victim && p.Step == 3 && p.Phase == phase {
							d.die(member)
						}
					}
					d.play(t)
					d.ends(want, slices.Delete([]int{0, 1, 2, 3}, victim, victim+1)...)
				})
			}
		}
	}
}

// meddler lets a test change what a member gives to the next leg.
type meddler struct {
	Comm
	change func(tag uint32, part []byte) (uint32, []byte)
}

func (m meddler) Give(ctx context.Context, kind Kind, tag uint32, parts [][]byte, count int) func() error {
	for r, part := range parts {
		if kind == Activation && part != nil {
			tag, parts[r] = m.change(tag, part)
		}
	}
	return m.Comm.Give(ctx, kind, tag, parts, count)
}

func TestPipelineRefusesWrongActivations(t *testing.T) {
	for want, change := range map[string]func(uint32, []byte) (uint32, []byte){
		"elements from rank 0, want": func(tag uint32, b []byte) (uint32, []byte) { return tag, b[4:] },
		"do not fit":                 func(tag uint32, b []byte) (uint32, []byte) { return tag, append(b, 0, 0, 0, 0) },
		"not on the route":           func(tag uint32, b []byte) (uint32, []byte) { return tag + 2, b },
		"microbatch 600 of 6":        func(tag uint32, b []byte) (uint32, []byte) { return tag + 6*600, b },
		"back before it got it":      func(tag uint32, b []byte) (uint32, []byte) { return tag + 1, b },
	} {
		s := base(t)
		s.strategy, s.weights = Pipeline, []int64{1, 1}
		s.change = func(rank int, c *Config) {
			if c.InFlight = 1; rank == 0 {
				c.Comm = meddler{c.Comm, change}
			}
		}
		if _, _, err := s.run(t); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}

// The first leg starts no microbatch while the window is full, and the others refuse a member that does.
func TestPipelineWindow(t *testing.T) {
	s := base(t)
	s.strategy, s.weights, s.eval = Pipeline, []int64{1, 1}, nil
	var most atomic.Int64
	s.change = func(_ int, c *Config) { c.InFlight = 2 }
	s.started = func(e *Engine) {
		e.cfg.Trace = func(ev Event) {
			if e.rank != 0 || ev.Kind != TraceForward && ev.Kind != TraceBackward {
				return
			}
			e.attempt.mu.Lock()
			defer e.attempt.mu.Unlock()
			most.Store(max(most.Load(), int64(len(e.attempt.flow.awaited))))
		}
	}
	if s.mustRun(t); most.Load() < 1 || most.Load() > 2 {
		t.Errorf("up to %d microbatches were away from the first leg, want 1 or 2", most.Load())
	}

	a := &attempt{e: &Engine{rank: 1, dev: newTracker(fast(t))}, ctx: t.Context(), want: 3, flow: &flow{window: 2,
		course: course{legs: []Leg{{0, 0, 1}, {1, 1, 2}}}, inputs: slices.Repeat([][]int{{0, 1}}, 3),
		inbox: map[visit]*mail{}}}
	for number := range 3 {
		err := a.addActivation(a.flow.tag(visit{number: number, leg: 1}), 0, 0, make([]byte, 4))
		if (err != nil) != (number == 2) {
			t.Errorf("microbatch %d: %v", number, err)
		}
	}
}

// lasting is a layer whose passes take one and two seconds.
type lasting struct{ model.SizedLayer }

func (l lasting) Forward(c *model.Ctx, p []kernel.Buffer, x kernel.Buffer) kernel.Buffer {
	<-time.After(time.Second)
	return l.SizedLayer.Forward(c, p, x)
}

func (l lasting) Backward(c *model.Ctx, p, dp []kernel.Buffer, x, dy kernel.Buffer) kernel.Buffer {
	<-time.After(2 * time.Second)
	return l.SizedLayer.Backward(c, p, dp, x, dy)
}

// Two members wait for half of the time in the naive split, and seldom in a full pipeline. The clock is a fake one.
func TestPipelineIdleTime(t *testing.T) {
	for window, want := range map[int][2]float64{1: {0.45, 0.55}, 0: {0, 0.18}} {
		synctest.Test(t, func(t *testing.T) {
			s := base(t)
			m, err := vit.New(vit.Config{Image: 14, Patch: 7, Channels: 1, Dim: 64, Depth: 4, Heads: 2, Classes: 5})
			if err != nil {
				t.Fatal(err)
			}
			stages := slices.Clone(m.Stages())
			for i := 1; i < len(stages)-1; i++ {
				stages[i].Layer = lasting{stages[i].Layer.(model.SizedLayer)}
			}
			s.model, s.eval, s.strategy, s.weights = staged{m, stages}, nil, Pipeline, []int64{1, 1}
			s.hyper.Microbatch, s.change = s.hyper.Batch/8, func(_ int, c *Config) { c.InFlight = window }
			for r, res := range s.mustRun(t) {
				idle := 1 - float64(res.Times.Compute)/float64(res.Times.sum())
				if t.Logf("%d in flight: rank %d waits for %.0f%%", window, r, 100*idle); idle < want[0] || idle > want[1] {
					t.Errorf("want %v", want)
				}
			}
		})
	}
}

// A member that reports another leg's results is blamed.
func TestPipelineReadies(t *testing.T) {
	s := base(t)
	l := NewLayout(s.model, nil)
	d := &Decider{Layout: l, Hyper: s.hyper, Strategy: Pipeline, BatchSize: func(int) int { return 16 }}
	a := &Attempt{}
	for _, r := range l.Ranges {
		a.Owner = append(a.Owner, min(r.Unit, 1))
	}
	block := l.Units[1].Spans[0].Tensor
	for i, c := range []struct {
		rank   int
		change func(*ready)
		honest bool
	}{
		{0, func(m *ready) { m.Samples, m.Loss, m.Max[0] = 16, 5, 1 }, true},
		{1, func(m *ready) { m.Max[block], m.Squares[block].Lo = 1, 1 }, true},
		{0, func(m *ready) { m.Samples = 15 }, false},
		{0, func(m *ready) { m.Samples, m.Max[block] = 16, 1 }, false},
		{1, func(m *ready) { m.Samples = 16 }, false},
		{1, func(m *ready) { m.Loss = 1 }, false},
		{1, func(m *ready) { m.Finite = false }, false},
		{1, func(m *ready) { m.Squares[0].Lo = 1 }, false},
	} {
		m := &ready{Finite: true, Max: zeroExponents(len(l.Tensors)), Squares: make([]u128, len(l.Tensors))}
		c.change(m)
		if what := d.offRoute(a, c.rank, m); (what == "") != c.honest {
			t.Errorf("case %d: %q", i, what)
		}
	}
}

// spoiling is a layer that multiplies its output, or its input's gradient.
type spoiling struct {
	model.SizedLayer
	by func(backward bool) float32
}

func (l spoiling) Forward(c *model.Ctx, p []kernel.Buffer, x kernel.Buffer) kernel.Buffer {
	return l.spoil(c, l.SizedLayer.Forward(c, p, x), false)
}

func (l spoiling) Backward(c *model.Ctx, p, dp []kernel.Buffer, x, dy kernel.Buffer) kernel.Buffer {
	return l.spoil(c, l.SizedLayer.Backward(c, p, dp, x, dy), true)
}

func (l spoiling) spoil(c *model.Ctx, b kernel.Buffer, backward bool) kernel.Buffer {
	values, dev := make([]float32, b.Len), c.Ops.(kernel.Device)
	_ = dev.Download(kernel.Bytes(values), b) // Sync reports it
	for i := range values {
		values[i] *= l.by(backward)
	}
	dev.Upload(b, kernel.Bytes(values))
	return b
}

type staged struct {
	model.Model
	stages []model.Stage
}

func (m staged) Stages() []model.Stage { return m.stages }

// multiplyBlocks makes the given members multiply what all their blocks compute in step 2.
func multiplyBlocks(s *setup, factor float64, backward bool, ranks ...int) {
	s.change = func(rank int, c *Config) {
		var step atomic.Int64
		c.At = func(p Point) { step.Store(int64(p.Step)) }
		stages := slices.Clone(c.Model.Stages())
		for i := 1; i < len(stages)-1 && slices.Contains(ranks, rank); i++ {
			stages[i].Layer = spoiling{stages[i].Layer.(model.SizedLayer), func(back bool) float32 {
				if back == backward && step.Load() == 2 {
					return float32(factor)
				}
				return 1
			}}
		}
		c.Model = staged{c.Model, stages}
	}
}

// Backups compute a leg again in which NaN or a huge gradient began.
func TestPipelineClaims(t *testing.T) {
	s := base(t)
	multiplyBlocks(&s, 1, false)
	want := s.mustRun(t)[0]
	s.strategy, s.named, s.weights, s.backups = Pipeline, true, []int64{1, 1, 1}, 1
	for _, backward := range []bool{false, true} {
		for rank := 1; rank < 3; rank++ {
			multiplyBlocks(&s, math.NaN(), backward, rank)
			_, _, err := s.run(t)
			blames(t, err, rank)
		}
	}
	multiplyBlocks(&s, 1e12, true, 1)
	for _, got := range s.mustRun(t) {
		same(t, want, got)
	}

	for _, factor := range []float64{math.NaN(), 1e12} { // if all find it, it is in the samples
		alone := base(t)
		multiplyBlocks(&alone, factor, true, 0)
		want := alone.mustRun(t)[0]
		for s.backups = range 2 {
			multiplyBlocks(&s, factor, true, 0, 1, 2)
			got := s.mustRun(t)[0]
			if same(t, want, got); (got.Retries > want.Retries) != (s.backups > 0) {
				t.Errorf("with %d backups: %d retries, and %d alone", s.backups, got.Retries, want.Retries)
			}
		}
	}
}

// unsized hides that its layers know the lengths of their outputs.
type unsized struct{ model.Model }

func (m unsized) Stages() []model.Stage {
	stages := slices.Clone(m.Model.Stages())
	stages[1].Layer = struct{ model.Layer }{stages[1].Layer}
	return stages
}

func TestPipelineRefusals(t *testing.T) {
	for want, change := range map[string]func(*setup){
		"model.SizedLayer": func(s *setup) { s.model = unsized{s.model} },
		"any order":        func(s *setup) { s.hyper.Reduce = "fp32" },
		"use fewer":        func(s *setup) { s.eval = blobs{1 << 20, 14, 5} },
	} {
		s := base(t)
		s.strategy = Pipeline
		change(&s)
		if _, _, err := s.run(t); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want an error with %q", err, want)
		}
	}
}
