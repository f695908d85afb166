package fsdp

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"testing"

	"shoal/kernel"
)

// scenario is a run in which members die, join and leave at chosen points.
type scenario struct {
	setup
	at         func(d *scenario, member int, p Point) // called by the member's goroutine
	fillRanges int

	t     *testing.T
	mesh  *LocalMesh
	order func(int) []int
	wg    sync.WaitGroup

	mu      sync.Mutex
	results map[int]*Result
	devices map[int]kernel.Device
	errs    map[int]error
	once    map[string]bool
}

// play runs the scenario and returns the results of the members that finish.
func (d *scenario) play(t *testing.T) map[int]*Result {
	t.Helper()
	d.t, d.order = t, d.sequence()
	d.mesh = d.setup.mesh(d.order)
	d.mesh.FillRanges = d.fillRanges
	d.results, d.devices, d.errs, d.once = map[int]*Result{}, map[int]kernel.Device{}, map[int]error{}, map[string]bool{}
	for r := range d.weights {
		d.live(r)
	}
	d.wg.Wait()
	for member, err := range d.errs {
		if !errors.Is(err, ErrLeft) {
			t.Errorf("member %d: %v", member, err)
		}
	}
	return d.results
}

// live runs one member in the background.
func (d *scenario) live(member int) {
	dev := fast(d.t)
	d.mu.Lock()
	d.devices[member] = dev
	d.mu.Unlock()
	d.wg.Go(func() {
		res, err := d.train(member, dev)
		if errors.Is(err, errDead) {
			return
		}
		if errors.Is(err, errVanished) { // the process exits, and the others notice
			d.mesh.Kill(member)
			return
		}
		if err != nil && !errors.Is(err, ErrLeft) {
			d.mesh.Fail(err)
		}
		d.mu.Lock()
		defer d.mu.Unlock()
		if err != nil {
			d.errs[member] = err
			return
		}
		d.results[member] = res
	})
}

func (d *scenario) train(member int, dev kernel.Device) (*Result, error) {
	ctx := context.Background()
	cfg := d.config(d.mesh, member, d.order)
	cfg.Device = dev
	cfg.At = func(p Point) { d.at(d, member, p) }
	var err error
	if cfg.Start, err = d.mesh.Enter(ctx, member); err != nil {
		return nil, err
	}
	if cfg.Start.Payload != nil { // a newcomer is given the history
		last, err := DecodeOutcome(cfg.Start.Payload)
		if err != nil {
			return nil, err
		}
		cfg.Losses = make([]float64, last.Step+1)
	}
	cfg.Start.View.Exporting = d.exporting
	if d.change != nil {
		d.change(member, &cfg)
	}
	e, err := NewEngine(cfg)
	if err != nil {
		return nil, err
	}
	return e.Run(ctx)
}

// first reports whether this is the first call with this label.
func (d *scenario) first(what string) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	was := d.once[what]
	d.once[what] = true
	return !was
}

// die kills the calling member immediately.
func (d *scenario) die(member int) {
	d.mesh.Kill(member)
	runtime.Goexit()
}

// join lets a newcomer in.
func (d *scenario) join(member int) {
	d.mesh.Join(member, 1)
	d.live(member)
}

// ends checks that exactly these members finished, each with the result of the undisturbed run.
func (d *scenario) ends(want *Result, members ...int) {
	d.t.Helper()
	if len(d.results) != len(members) {
		d.t.Errorf("%d members finished, want %v", len(d.results), members)
	}
	for _, i := range members {
		got := d.results[i]
		if got == nil {
			d.t.Errorf("member %d has no result", i)
			continue
		}
		if got.StateHash != want.StateHash || got.EvalLoss != want.EvalLoss || got.Correct != want.Correct ||
			got.RunSamples != want.RunSamples {
			d.t.Errorf("member %d: hash %s, evaluation %v, %d, %d samples; want %s, %v, %d, %d",
				i, got.StateHash, got.EvalLoss, got.Correct, got.RunSamples,
				want.StateHash, want.EvalLoss, want.Correct, want.RunSamples)
		}
		missed := int64(0)
		for step := range d.hyper.Steps - got.Steps - 1 {
			missed += int64(len(d.order(step)))
		}
		if got.Missed != missed {
			d.t.Errorf("member %d missed %d samples, want %d", i, got.Missed, missed)
		}
		n := min(3, len(want.Losses)) // compare only the last steps, which newcomers also know
		for k := len(want.Losses) - n; k < len(want.Losses); k++ {
			if k >= len(got.Losses) || got.Losses[k] != want.Losses[k] {
				d.t.Errorf("member %d: losses %v, want %v", i, got.Losses, want.Losses)
				break
			}
		}
		m := d.devices[i].Meter()
		for _, c := range []kernel.Class{kernel.Gathered, kernel.GradientWork, kernel.Activations, kernel.Other} {
			if live := m.Live(c); live != 0 {
				d.t.Errorf("member %d still holds %d bytes of %v", i, live, c)
			}
		}
	}
}

// withBackups returns a run of 3 members with backups, checkpoints and audits.
func withBackups(t *testing.T) setup {
	s := base(t)
	s.weights, s.backups = []int64{1, 1, 1}, 1
	kept := newMemory()
	s.change = func(_ int, c *Config) { c.Saver, c.SaveEvery, c.AuditEvery = kept, 2, 3 }
	return s
}

var phases = []string{
	PhaseGather, PhaseForward, PhaseBackward, PhaseReduce, PhaseReady, PhaseCommit, PhaseUpdate, PhaseCheckpoint,
}

// Whichever member dies in whichever phase, the others get the result of the undisturbed run.
func TestDeaths(t *testing.T) {
	want := base(t).mustRun(t)[0]
	for _, phase := range phases {
		for victim := range 3 {
			for _, step := range []int{0, 2} {
				if testing.Short() && (victim != 1 || step != 2) {
					continue
				}
				t.Run(fmt.Sprintf("%s, member %d, step %d", phase, victim, step), func(t *testing.T) {
					t.Parallel()
					if phase == PhaseCheckpoint && step == 0 {
						step = 4
					}
					d := &scenario{setup: withBackups(t)}
					d.at = func(d *scenario, member int, p Point) {
						if member == victim && p.Step == step && p.Phase == phase && p.Unit != 0 {
							d.die(member)
						}
					}
					d.play(t)
					var left []int
					for i := range 3 {
						if i != victim {
							left = append(left, i)
						}
					}
					d.ends(want, left...)
				})
			}
		}
	}
}

// Like TestDeaths, with other strategies, frozen parameters, wrapping, formats and odd shapes.
func TestDeathsUnderEachStrategy(t *testing.T) {
	skipIfShort(t)
	for name, change := range map[string]func(s *setup){
		"zero1":              func(s *setup) { s.strategy = Zero1 },
		"zero2":              func(s *setup) { s.strategy = Zero2 },
		"ddp":                func(s *setup) { s.strategy = DDP },
		"reshard false":      func(s *setup) { s.keep = true },
		"frozen":             func(s *setup) { s.frozen = freezeBlocks },
		"fp32 parameters":    func(s *setup) { s.params = kernel.F32 },
		"fixed16":            func(s *setup) { s.hyper.Reduce = Fixed16 },
		"recompute":          func(s *setup) { s.recompute = RecomputeAlways },
		"uneven":             func(s *setup) { s.weights = []int64{5, 1, 2} },
		"joined units":       func(s *setup) { s.model, _ = Wrap("layers:2").Apply(s.model) },
		"tiny and odd":       func(s *setup) { odd(s, 5, 7) },
		"several odd leaves": func(s *setup) { odd(s, 33, 17) },
	} {
		for _, phase := range []string{PhaseGather, PhaseBackward, PhaseReady, PhaseUpdate} {
			t.Run(name+", "+phase, func(t *testing.T) {
				t.Parallel()
				d := &scenario{setup: withBackups(t)}
				change(&d.setup)
				alone := d.setup
				alone.weights, alone.change = []int64{1}, nil
				want := alone.mustRun(t)[0]
				d.at = func(d *scenario, member int, p Point) {
					if member == 1 && p.Step == 2 && p.Phase == phase {
						d.die(member)
					}
				}
				d.play(t)
				d.ends(want, 0, 2)
			})
		}
	}
}

// odd switches s to the model with odd shapes.
func odd(s *setup, in, mid int) {
	s.model, s.train, s.eval = tied{in, mid}, onehots{20, in, one}, onehots{3, in, one}
	s.hyper.Batch, s.hyper.Microbatch = 6, 2
}

// With two backups, two members may die at once, in any phase.
func TestTwoDieAtOnce(t *testing.T) {
	skipIfShort(t)
	want := base(t).mustRun(t)[0]
	for _, first := range phases[:7] {
		for _, pair := range [][2]int{{0, 1}, {1, 4}, {2, 3}} {
			t.Run(fmt.Sprint(first, pair), func(t *testing.T) {
				t.Parallel()
				d := &scenario{setup: withBackups(t)}
				d.weights, d.backups = []int64{1, 1, 1, 1, 1}, 2
				d.at = func(d *scenario, member int, p Point) {
					if member == pair[0] && p.Step == 2 && p.Phase == first {
						d.mesh.Kill(pair[1])
						d.die(member)
					}
				}
				d.play(t)
				var left []int
				for i := range 5 {
					if i != pair[0] && i != pair[1] {
						left = append(left, i)
					}
				}
				d.ends(want, left...)
			})
		}
	}
}

// Fills restore redundancy, so members may die one after another.
func TestOneAfterTheOther(t *testing.T) {
	skipIfShort(t)
	s := withBackups(t)
	s.hyper.Steps = 12
	alone := s
	alone.weights, alone.change = []int64{1}, nil
	want := alone.mustRun(t)[0]
	for _, phase := range phases {
		t.Run(phase, func(t *testing.T) {
			t.Parallel()
			d := &scenario{setup: withBackups(t), fillRanges: 40}
			d.hyper.Steps, d.weights = 12, []int64{1, 1, 1, 1}
			d.at = func(d *scenario, member int, p Point) {
				if p.Step == 2+4*member && p.Phase == phase { // 2, 6, 10
					d.die(member)
				}
			}
			d.play(t)
			d.ends(want, 3)
		})
	}
}

// A newcomer gets work at once, is filled while training continues, and becomes an owner.
func TestJoin(t *testing.T) {
	for name, change := range map[string]func(s *setup){
		"fsdp":           func(s *setup) {},
		"to one":         func(s *setup) { s.weights, s.backups = []int64{1}, 0 },
		"to one, 1":      func(s *setup) { s.weights = []int64{1} },
		"ddp":            func(s *setup) { s.strategy = DDP },
		"zero1":          func(s *setup) { s.strategy = Zero1 },
		"zero2, frozen":  func(s *setup) { s.strategy, s.frozen = Zero2, freezeBlocks },
		"fixed16":        func(s *setup) { s.hyper.Reduce = Fixed16 },
		"tiny and odd":   func(s *setup) { odd(s, 5, 7) },
		"no backups":     func(s *setup) { s.backups = 0 },
		"two backups":    func(s *setup) { s.backups = 2 },
		"joined units":   func(s *setup) { s.model, _ = Wrap("layers:2").Apply(s.model) },
		"fp32 and whole": func(s *setup) { s.params, s.keep = kernel.F32, true },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			d := &scenario{setup: withBackups(t), fillRanges: 60}
			d.hyper.Steps = 10
			change(&d.setup)
			alone := d.setup
			alone.weights, alone.change = []int64{1}, nil
			want := alone.mustRun(t)[0]
			members := make([]int, len(d.weights)+1)
			for i := range members {
				members[i] = i
			}
			d.at = func(d *scenario, member int, p Point) {
				if p.Step == 1 && p.Phase == PhaseForward && d.first("join") {
					d.join(len(d.weights))
				}
			}
			d.play(t)
			d.ends(want, members...)
			if t.Failed() {
				return
			}
			last := d.results[len(d.weights)]
			if name != "tiny and odd" && last.Owned == 0 {
				t.Error("the newcomer owns nothing at the end")
			}
			if last.Samples == 0 || len(last.Views) == 0 || last.Views[0].Step != 2 {
				t.Errorf("the newcomer computed %d samples, its views are %v", last.Samples, last.Views)
			}
			var sum int64
			for _, i := range members {
				sum += d.results[i].Samples
			}
			if sum != want.Samples {
				t.Errorf("%d samples, want %d", sum, want.Samples)
			}
		})
	}
}

// The sender, the receiver or a bystander dies while a newcomer is being filled.
func TestDeathsWhileFilling(t *testing.T) {
	skipIfShort(t)
	s := withBackups(t)
	s.hyper.Steps = 8
	alone := s
	alone.weights, alone.change = []int64{1}, nil
	want := alone.mustRun(t)[0]
	for _, phase := range []string{
		PhaseFill, PhaseGather, PhaseBackward, PhaseReduce, PhaseReady, PhaseCommit, PhaseUpdate,
	} {
		for victim := range 4 {
			for _, step := range []int{2, 4} {
				t.Run(fmt.Sprintf("%s, member %d, step %d", phase, victim, step), func(t *testing.T) {
					t.Parallel()
					d := &scenario{setup: withBackups(t), fillRanges: 3}
					d.hyper.Steps = 8
					d.at = func(d *scenario, member int, p Point) {
						if p.Step == 1 && p.Phase == PhaseForward && d.first("join") {
							d.join(3)
						}
						if member == victim && p.Step >= step && p.Phase == phase && d.first("die") {
							d.die(member)
						}
					}
					d.play(t)
					var left []int
					for i := range 4 {
						if i != victim {
							left = append(left, i)
						}
					}
					d.ends(want, left...)
				})
			}
		}
	}
}

// A member that leaves gracefully hands over its ranges, and no attempt is aborted.
func TestLeave(t *testing.T) {
	for leaver := range 3 {
		d := &scenario{setup: withBackups(t), fillRanges: 60}
		d.hyper.Steps = 10
		alone := d.setup
		alone.weights, alone.change = []int64{1}, nil
		want := alone.mustRun(t)[0]
		d.at = func(d *scenario, member int, p Point) {
			if p.Step == 2 && d.first("leave") {
				d.mesh.Leave(leaver)
			}
		}
		d.play(t)
		if !errors.Is(d.errs[leaver], ErrLeft) {
			t.Errorf("member %d: %v, want ErrLeft", leaver, d.errs[leaver])
		}
		var left []int
		for i := range 3 {
			if i != leaver {
				left = append(left, i)
			}
		}
		d.ends(want, left...)
		for _, e := range d.mesh.log[1:] {
			if e.Kind == EntryView {
				t.Errorf("entry %d ends an attempt for a view", e.Fence)
			}
		}
	}
}

// A live member that is expelled finds out, and the others continue.
func TestExpelled(t *testing.T) {
	skipIfShort(t)
	want := base(t).mustRun(t)[0]
	for _, phase := range phases[:6] {
		d := &scenario{setup: withBackups(t)}
		d.at = func(d *scenario, member int, p Point) {
			if member == 2 && p.Step == 3 && p.Phase == phase && d.first("expel") {
				d.mesh.Expel(1)
			}
		}
		d.play(t)
		if !errors.Is(d.errs[1], ErrLeft) {
			t.Errorf("%s: %v, want ErrLeft", phase, d.errs[1])
		}
		d.ends(want, 0, 2)
	}
}

// An attempt can be ended for lateness in any phase. The next one deals the work differently.
func TestLate(t *testing.T) {
	skipIfShort(t)
	want := base(t).mustRun(t)[0]
	for _, strategy := range []Strategy{FSDP, Zero2, DDP} {
		for _, phase := range phases[:5] {
			d := &scenario{setup: withBackups(t)}
			d.strategy = strategy
			d.at = func(d *scenario, member int, p Point) {
				if member == 0 && p.Step%2 == 1 && p.Phase == phase && p.Unit != 0 && d.first(fmt.Sprint(p.Step)) {
					d.mesh.Late([]int64{10, NoWork, 10})
				}
			}
			d.play(t)
			d.ends(want, 0, 1, 2)
		}
	}
}

// A death after the last step loses nothing either.
func TestDeathInTheEvaluation(t *testing.T) {
	skipIfShort(t)
	want := base(t).mustRun(t)[0]
	for _, phase := range []string{PhaseEvaluate, PhaseGather, PhaseForward, PhaseReady} {
		d := &scenario{setup: withBackups(t)}
		d.exporting = true
		d.at = func(d *scenario, member int, p Point) {
			if member == 1 && p.Step == d.hyper.Steps && p.Phase == phase {
				d.die(member)
			}
		}
		d.play(t)
		d.ends(want, 0, 2)
		if rows := d.results[0].MemberRows; len(rows) != 2 || rows[0][0] != 0 || rows[1][0] != 2 {
			t.Errorf("%s: rows %v", phase, rows)
		}
	}
}

// trimmed counts calls to Trim.
type trimmed struct {
	kernel.Device
	times int
}

func (d *trimmed) Trim() {
	d.times++
	d.Device.Trim()
}

// Each view changes the shard sizes. Without a Trim, buffers cached for the old sizes would pile up.
func TestTrimsAfterAView(t *testing.T) {
	d := &scenario{setup: withBackups(t), fillRanges: 3}
	d.hyper.Steps = 8
	var dev *trimmed
	d.change = func(member int, cfg *Config) {
		if member == 0 {
			dev = &trimmed{Device: cfg.Device}
			cfg.Device = dev
		}
	}
	d.at = func(d *scenario, member int, p Point) {
		if p.Step == 1 && p.Phase == PhaseForward && d.first("join") {
			d.join(3)
		}
		if member == 1 && p.Step >= 5 && p.Phase == PhaseForward && d.first("die") {
			d.die(member)
		}
	}
	d.play(t)
	if later := len(d.results[0].Views) - 1; later < 2 || dev.times < later {
		t.Errorf("%d trims in %d views after the first", dev.times, later)
	}
}
