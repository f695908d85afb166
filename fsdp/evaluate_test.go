package fsdp

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"slices"
	"sync"
	"testing"

	"shoal/model"
)

// mislabeled has wrong labels for some samples, so its loss falls at first and rises as the model gets confident.
type mislabeled struct{ blobs }

func (d mislabeled) Read(indices []int, b *model.Batch) error {
	err := d.blobs.Read(indices, b)
	for j, i := range indices {
		if i%3 != 0 {
			b.Labels[j] = int32((i + 1 + i%4) % d.classes)
		}
	}
	return err
}

// overfitting returns a run whose best step is neither its first nor its last.
func overfitting(t *testing.T) setup {
	s := base(t)
	s.eval, s.frozen, s.named, s.exporting = mislabeled{blobs{30, 14, 5}}, freezeBlocks, true, true
	s.hyper.Steps, s.hyper.LR, s.hyper.Schedule = 11, 3e-2, "constant"
	s.hyper.EvalEvery, s.hyper.KeepBest = 2, true
	return s
}

// collect returns a map that receives the final model.
func (s *setup) collect() map[string][]float32 {
	var mu sync.Mutex
	tensors, change := map[string][]float32{}, s.change
	s.change = func(rank int, c *Config) {
		if change != nil {
			change(rank, c)
		}
		c.Comm = exporting{c.Comm}
		c.Export = func(p model.Param, values []float32) error {
			mu.Lock()
			defer mu.Unlock()
			tensors[p.Name] = slices.Clone(values)
			return nil
		}
	}
	return tensors
}

// exporting asks for the final model in every view.
type exporting struct{ Comm }

func (c exporting) Next(ctx context.Context) (Entry, error) {
	e, err := c.Comm.Next(ctx)
	if e.View != nil {
		e.View.Exporting = true
	}
	return e, err
}

// stoppedAfter runs the first steps of s on one member, without periodic evaluations.
func (s setup) stoppedAfter(t *testing.T, steps int) (*Result, map[string][]float32) {
	s.hyper.Steps, s.hyper.EvalEvery, s.hyper.KeepBest = steps, 0, false
	tensors := s.collect()
	return s.mustRun(t)[0], tensors
}

// Each evaluation equals that of a run that ends at its step, and training doesn't notice it.
func TestEvaluations(t *testing.T) {
	s := overfitting(t)
	got := s.mustRun(t)[0]
	var steps []int
	var want *Result
	for _, v := range got.Evaluations {
		steps = append(steps, v.Step)
		want, _ = s.stoppedAfter(t, v.Step)
		if v.Loss() != want.EvalLoss || v.Correct != want.Correct || v.StateHash.String() != want.StateHash {
			t.Errorf("got %+v with loss %v, want %v, %d and %s", v, v.Loss(), want.EvalLoss, want.Correct, want.StateHash)
		}
	}
	if !slices.Equal(steps, []int{0, 2, 4, 6, 8, 10, 11}) {
		t.Fatalf("evaluations after steps %v", steps)
	}
	same(t, want, got)
	if got.Retries != want.Retries || got.Samples != want.Samples || !slices.Equal(got.StepHashes, want.StepHashes) {
		t.Errorf("evaluations changed the counts: %+v, want %+v", got, want)
	}
}

// bestOf returns the result of an undisturbed run, and a check that another run has found and exported the same step.
func bestOf(t *testing.T) (want *Result, check func(*testing.T, *Result, map[string][]float32)) {
	s := overfitting(t)
	want = s.mustRun(t)[0]
	best := slices.MinFunc(want.Evaluations, func(a, b Evaluation) int { return cmp.Compare(a.Loss(), b.Loss()) })
	if best.Step == 0 || best.Step > 6 {
		t.Fatalf("the run doesn't overfit early: %+v", want.Evaluations)
	}
	_, tensors := s.stoppedAfter(t, best.Step)
	return want, func(t *testing.T, got *Result, exported map[string][]float32) {
		t.Helper()
		same(t, want, got)
		if !slices.Equal(got.Evaluations, want.Evaluations) || *got.Best != best {
			t.Errorf("the best of %+v is %+v, want %+v of %+v", got.Evaluations, got.Best, best, want.Evaluations)
		}
		if !reflect.DeepEqual(exported, tensors) {
			t.Errorf("the exported parameters are not those of step %d", best.Step)
		}
	}
}

func TestKeepBest(t *testing.T) {
	_, check := bestOf(t)
	for name, change := range map[string]func(*setup){
		"alone":     func(s *setup) { s.weights = []int64{1} },
		"fsdp":      func(*setup) {},
		"zero2":     func(s *setup) { s.strategy = Zero2 },
		"ddp":       func(s *setup) { s.strategy = DDP },
		"offloaded": offloaded,
	} {
		t.Run(name, func(t *testing.T) {
			s := overfitting(t)
			s.weights = []int64{3, 1, 2}
			change(&s)
			tensors := s.collect()
			check(t, s.mustRun(t)[0], tensors)
		})
	}
}

// A member dies in an evaluation, and a newcomer later owns parts of a best step that it never saw.
func TestBestSurvivesFaults(t *testing.T) {
	want, check := bestOf(t)
	for _, step := range []int{0, want.Best.Step, 11} {
		t.Run(fmt.Sprint("step ", step), func(t *testing.T) {
			d := &scenario{setup: overfitting(t), fillRanges: 1000, at: func(d *scenario, member int, p Point) {
				if member == 1 && p.Step == step && p.Phase == PhaseForward && p.Unit == 2 {
					d.die(member)
				}
				if p.Step == 7 && d.first("join") {
					d.join(3)
				}
			}}
			d.weights, d.backups, d.change = []int64{1, 1, 1}, 1, func(_ int, c *Config) { c.AuditEvery = 1 }
			tensors := d.collect()
			results := d.play(t)
			d.ends(want, 0, 2, 3)
			if check(t, results[0], tensors); results[3].Owned == 0 {
				t.Error("the newcomer owns nothing")
			}
		})
	}
}

// A lone member pauses before its evaluation is done, and a mesh pauses right after it.
func TestBestSurvivesPauses(t *testing.T) {
	want, check := bestOf(t)
	for _, weights := range [][]int64{{1}, {1, 2}} {
		for _, step := range []int{want.Best.Step, 8} {
			t.Run(fmt.Sprint(weights, step), func(t *testing.T) {
				s, kept := overfitting(t), newMemory()
				pause, now := context.WithCancel(t.Context())
				s.weights, s.change = weights, func(_ int, c *Config) {
					c.Saver, c.Pause, c.At = kept, pause, func(p Point) {
						if p.Step == step && p.Phase == PhaseEvaluate {
							now()
						}
					}
				}
				if got := s.mustRun(t)[0]; !got.Paused || len(got.Losses) != step {
					t.Fatalf("paused %v after %d steps", got.Paused, len(got.Losses))
				}
				s = s.from(kept.resume(step))
				s.weights = []int64{1, 1, 1}
				tensors := s.collect()
				check(t, s.mustRun(t)[0], tensors)
			})
		}
	}
}

// However long a member takes for an evaluation, its cost and its standing stay as they were.
func TestEvaluationMeasuresNobody(t *testing.T) {
	d := &Decider{Hyper: overfitting(t).hyper, BatchSize: func(int) int { return 16 }, Layout: &Layout{}}
	a := &Attempt{Work: []int64{100, 200}, Members: []Member{{ID: 1}, {ID: 2, Lag: 1e12}}}
	prev := &Outcome{Kind: EntryCommit, Step: 1, Notes: notes{Streaks: []streak{{ID: 2, N: 1}}}}
	members := make([]ready, 2)
	o := d.evaluated(&Outcome{Step: 2}, nil, &ready{Count: 30}, members)
	work, slow := d.nextWork(a, prev, o, members)
	if !slices.Equal(work, []int64{100, 200}) || slow != nil || !slices.Equal(o.Notes.Streaks, prev.Notes.Streaks) {
		t.Errorf("work %v, slow %v, streaks %v", work, slow, o.Notes.Streaks)
	}
	if o.Best != nil {
		t.Errorf("a loss of %v is the best", o.Best.Loss())
	}
}
