package recipe

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"shoal/internal/data"
	"shoal/internal/device"
	"shoal/internal/source"
	"shoal/internal/task"
	"shoal/report"
	"shoal/runfile"
)

// A size is a byte-level GPT and its training budget, for texts of at least minBytes.
type size struct {
	minBytes                   int64
	context, dim, depth, heads int
	batch                      int
	lr                         float64
	maxSteps                   int
}

// sizes is sorted by minBytes. Each size trains in minutes on a laptop. A text too short for the first size would only
// be memorized.
var sizes = []size{
	{minBytes: 50_000, context: 64, dim: 96, depth: 3, heads: 3, batch: 16, lr: 4e-3, maxSteps: 2000},
	{minBytes: 1_000_000, context: 64, dim: 128, depth: 4, heads: 4, batch: 16, lr: 3e-3, maxSteps: 2500},
	{minBytes: 20_000_000, context: 128, dim: 192, depth: 6, heads: 6, batch: 16, lr: 2e-3, maxSteps: 5000},
}

const (
	maxEpochs   = 8   // the held-out loss stops falling at about this many passes over a short text
	evaluations = 10  // during a run
	heldSamples = 500 // per evaluation of a text
)

// Recipe is a run that was chosen for some data.
type Recipe struct {
	Run   runfile.Run
	train int // samples in an epoch
	held  int // samples in each evaluation
}

// NeedsParentError says why the data can't train a model from scratch.
type NeedsParentError struct{ Reason string }

func (e *NeedsParentError) Error() string { return e.Reason }

// Choose completes a draft that names its data. Keys that are already set keep their values. A draft with model.from
// must have been through task.Choose.
func Choose(ctx context.Context, d *runfile.Draft) (*Recipe, error) {
	run, err := d.Run()
	if err != nil {
		return nil, err
	}
	scratch := d.From() == ""
	if scratch && source.IsChat(run.Data.Paths()) {
		return nil, &NeedsParentError{"chats need a model that already knows the language"}
	}
	text := scratch && run.Data.Bytes()
	if text { // samples of one byte fit any text, however short
		run.Model.Context, run.Data.Eval = 1, heldSamples*sizes[len(sizes)-1].context
	}
	t, err := task.New(ctx, run, task.Inputs{DataOnly: true})
	if err != nil {
		return nil, err
	}
	defer t.Close()
	r := &Recipe{train: t.Data.Len()}
	if t.Eval != nil {
		r.held = t.Eval.Len()
	}
	if text {
		if err := fitText(d, t.Manifest.Files[0].Size); err != nil {
			return nil, err
		}
		if run, err = d.Run(); err != nil {
			return nil, err
		}
		n := run.Model.Context
		r.train, r.held = (r.train+n-1)/n, min(heldSamples, r.held/n)
	}
	if d.CountSteps(r.train); scratch && t.Eval != nil {
		keepBest(d)
	}
	r.Run, err = d.Run()
	return r, err
}

// Of returns the recipe of a run that task.Choose has completed.
func Of(run runfile.Run, s *task.Survey) *Recipe {
	return &Recipe{Run: run, train: s.Samples, held: min(s.HeldOut, run.Data.Eval)}
}

// fitText sets the defaults for a text of n bytes.
func fitText(d *runfile.Draft, n int64) error {
	s := sizes[0]
	if n < s.minBytes {
		return &NeedsParentError{fmt.Sprintf("the text is too short to learn a language from (%s bytes, at least %s)",
			report.Grouped(n, ","), report.Grouped(s.minBytes, ","))}
	}
	for _, larger := range sizes {
		if n >= larger.minBytes {
			s = larger
		}
	}
	samples := n / int64(s.context)
	steps := min(int64(s.maxSteps), maxEpochs*samples/int64(s.batch)/100*100)
	for key, value := range map[string]any{
		"model.context": s.context, "model.dim": s.dim, "model.depth": s.depth, "model.heads": s.heads,
		"train.steps": steps, "train.batch": s.batch, "train.microbatch": s.batch / 4, "train.lr": s.lr,
		"train.weight_decay": 0.1, "data.eval": heldSamples,
	} {
		d.Default(key, value)
	}
	return nil
}

// keepBest makes the run evaluate regularly and keep its best step, in case it starts to memorize the data.
func keepBest(d *runfile.Draft) {
	run, err := d.Run()
	if err != nil {
		return // the caller's own d.Run reports it
	}
	d.Default("train.warmup", min(100, run.Train.Steps/10))
	d.Default("train.eval_every", max(10, run.Train.Steps/evaluations))
	d.Default("train.keep", "best")
}

// StepsPerEpoch returns the number of steps that see each sample once.
func (r *Recipe) StepsPerEpoch() int { return data.StepsPerEpoch(r.train, r.Run.Train.Batch) }

// Duration predicts how long the run takes, given the seconds that one step takes.
func (r *Recipe) Duration(stepSeconds float64) time.Duration {
	train := r.Run.Train
	passes := 1.0
	if train.EvalEvery > 0 {
		passes += math.Ceil(float64(train.Steps) / float64(train.EvalEvery))
	}
	// The first step runs twice to find the gradients' scale. A forward pass alone costs a third of a step.
	steps := float64(train.Steps+1) + passes*float64(r.held)/float64(train.Batch)/3
	return time.Duration(steps * stepSeconds * float64(time.Second))
}

// productShare is the speed of a whole step, as a share of the speed of large matrix products.
const productShare = 0.7

// StepSeconds estimates a step on equal peers from its arithmetic and the speed of this machine's fastest device. It
// needs no weights, takes a moment for a model of any size, and counts the waiting for long chats.
func (r *Recipe) StepSeconds(ctx context.Context, s *task.Survey, peers int) (float64, error) {
	list, err := device.Find(ctx)
	if err != nil {
		return 0, err
	}
	fastest := slices.MaxFunc(list.Devices, func(a, b device.Found) int { return cmp.Compare(a.GFLOPS, b.GFLOPS) })
	if fastest.GFLOPS == 0 {
		return 0, fmt.Errorf("measure this machine's speed: %s: see `shoal devices`", fastest.Problem)
	}
	return s.StepFLOPs(r.Run, peers) / (productShare * fastest.GFLOPS * 1e9), nil
}
