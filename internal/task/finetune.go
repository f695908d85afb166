package task

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"strconv"

	"shoal/fsdp"
	"shoal/internal/data"
	"shoal/runfile"
)

const (
	textContext    = 256        // tokens per sample of running text
	maxChatContext = 2048       // longer chats need a model.context in the run file, which Choose writes
	allHeldOut     = 1 << 24    // the limit of data.eval
	smallModel     = 10_000_000 // up to this many parameters, the usual batch and evaluation take seconds on a CPU
	manySamples    = 1000       // with fewer samples, the usual batch size would repeat each too often
	loraWarmup     = 5          // the fewest steps of warmup for adapters
	assumedSamples = 400        // if the data is not named yet
)

// FineTune implements shoal.FineTune. Errors in the draft are left for Draft.Run to report. began is the data of the
// run that is to be resumed, or nil.
func FineTune(ctx context.Context, d *runfile.Draft, began *data.Identity) error {
	_, err := fineTune(ctx, d, began, 0, false)
	return err
}

// Choose is FineTune for a run file that is yet to be written, for the given number of peers. Existing files rely on
// FineTune's defaults, so only Choose can pick better values: a context that fits every chat, a batch that keeps the
// peers busy, and at least one pass over the data. The Survey is nil if there is no parent, or no data was read.
// link says that the speed of their network is known.
func Choose(ctx context.Context, d *runfile.Draft, peers int, link bool) (*Survey, error) {
	return fineTune(ctx, d, nil, max(1, peers), link)
}

// fineTune is FineTune if peers is 0, and Choose otherwise.
func fineTune(ctx context.Context, d *runfile.Draft, began *data.Identity, peers int, link bool) (*Survey, error) {
	if d.From() == "" {
		return nil, nil
	}
	parent, err := FindParent(d.From())
	if err != nil {
		return nil, err
	}
	d.Set("model.from", parent.Path) // a folder's newest checkpoint may change
	d.Inherit(parent.Model)
	if d.Data().Source == "chat" {
		d.Default("model.context", min(textContext, parent.Model.Longest())) // until the chats are measured
	} else {
		d.Default("model.context", cmp.Or(parent.Model.Context, min(textContext, parent.Model.Longest())))
	}
	if d.Adapter() != "" {
		if err := inheritAdapter(d, parent); err != nil {
			return nil, fmt.Errorf("%s: %w", d.Adapter(), err)
		}
	}
	d.Default("train.lr", tuningRate(fullRate, parent.Model.Dim))
	d.Default("train.weight_decay", 0)
	// With bf16, the run would evaluate rounded parameters but export exact ones.
	d.Default("precision.params", "fp32")
	// The number of steps isn't known yet, so the next two defaults are placeholders that conflict with no other key.
	d.Default("train.warmup", 0)
	if d.Data().Eval > 0 {
		d.Default("train.eval_every", 1)
	}
	run, err := d.Run()
	if err != nil {
		return nil, nil
	}
	if run.LoRA.On() {
		d.Default("train.lr", tuningRate(loraRate, parent.Model.Dim))
		d.Default("train.schedule", "constant")
		d.Default("lora.base", storedForm(parent))
	}
	s, err := fitToData(ctx, d, run, began, peers > 0)
	if err != nil {
		return nil, err
	}
	samples := assumedSamples
	if s != nil {
		samples = s.Samples
	}
	d.Default("train.steps", tuningSteps(samples))
	if err := fitBatch(d, run, samples); err != nil {
		return nil, err
	}
	if s != nil {
		if peers > 0 {
			s.fitToPeers(d, peers, link)
		}
		d.CountSteps(samples)
	}
	if run, err = d.Run(); err == nil {
		fitToSteps(d, run)
	}
	return s, nil
}

// Wider models need a lower learning rate with AdamW, so these are divided by the width. Training all parameters gets
// 1e-4 for a width of 576 and 1e-5 for 4096. Adapters start from zero and need ten times as much.
const (
	fullRate = 0.06
	loraRate = 0.6
)

// tuningRate returns a learning rate, rounded to one significant digit.
func tuningRate(rate float64, dim int) string {
	return strconv.FormatFloat(min(1e-3, rate/float64(dim)), 'e', 0, 64)
}

// fitBatch keeps steps and evaluations short, with enough microbatches for four peers.
func fitBatch(d *runfile.Draft, run runfile.Run, samples int) error {
	m, err := BuildModel(run.Model)
	if err != nil {
		return err
	}
	if run.Data.Source != "chat" && samples >= manySamples && fsdp.NewLayout(m, nil).Parameters() <= smallModel {
		return nil
	}
	microbatch := 1
	if run.Model.Vision() { // an image has one label, and a text has many
		microbatch = 2
	}
	d.Default("train.microbatch", microbatch)
	d.Default("train.batch", 4*microbatch)
	d.Default("data.eval", 16*microbatch)
	return nil
}

// fitToData surveys the data and, for chats, chooses the context length. With whole, that fits every chat that the
// model can read. It reads the data only if a default depends on it, and otherwise returns nil.
func fitToData(ctx context.Context, d *runfile.Draft, run runfile.Run, began *data.Identity,
	whole bool) (*Survey, error) {
	measure := run.Data.Source == "chat" && !d.Has("model.context")
	complete := d.Has("train.steps") && d.Has("train.batch") && d.Has("train.microbatch") && d.Has("train.eval_every") &&
		d.Has("data.eval") && run.Train.Epochs == 0
	if complete && !measure || run.Data.Files() && run.Data.Path == "" {
		return nil, nil
	}
	run.Train.EvalEvery, run.Train.Keep = 0, "last" // the data may be too short to hold out any samples
	if measure {
		run.Model.Context, run.Train.Microbatch = min(maxChatContext, run.Model.Longest()), 1
	}
	if measure && whole {
		run.Model.Context, run.Data.Eval = run.Model.MaxContext(), allHeldOut
	}
	t, err := New(ctx, run, Inputs{DataOnly: true, Original: began})
	if err != nil {
		return nil, err
	}
	defer t.Close()
	s := &Survey{Samples: t.Data.Len(), parameters: parameters(t.network)}
	s.lengths, _ = t.Data.(data.Uneven)
	if t.Eval == nil {
		d.Default("train.eval_every", 0)
	} else {
		s.HeldOut = t.Eval.Len()
	}
	if measure {
		d.Default("model.context", min(run.Model.Context, (max(LongestSample(t.Data), LongestSample(t.Eval))/16+1)*16))
	}
	return s, nil
}

// tuningSteps returns the default number of steps. It grows with the square root of the number of samples, so that a
// first run stays short: 30 steps for 400 samples, and 150 for 10,000.
func tuningSteps(samples int) int { return 10 * int(math.Ceil(math.Sqrt(float64(samples))/7)) }

// LongestSample returns the tokens in the longest chat of a set, which may be nil.
func LongestSample(set fsdp.Dataset) (longest int) {
	if chats, ok := set.(data.Uneven); ok {
		for i := range chats.Len() {
			longest = max(longest, chats.Length(i))
		}
	}
	return longest
}

// fitToSteps chooses the warmup length and the evaluation interval from the number of steps.
func fitToSteps(d *runfile.Draft, run runfile.Run) {
	steps := run.Train.Steps
	warmup := min(100, (steps+9)/10)
	if run.LoRA.On() { // its rate is high
		warmup = max(warmup, min(loraWarmup, steps))
	}
	d.Default("train.warmup", warmup)
	if run.Train.EvalEvery > 0 {
		d.Default("train.eval_every", max(min(10, (steps+1)/2), steps/10))
	}
}

// StepsSummary returns a line that tells the user how much of the data the run's steps cover.
func (t *Task) StepsSummary() string {
	train := t.Run.Train
	return fmt.Sprintf("train.steps is %d; one pass over the data takes %s",
		train.Steps, grouped(int64(data.StepsPerEpoch(t.Data.Len(), train.Batch))))
}
