package shoal

import (
	"context"
	"fmt"
	"io"

	"shoal/internal/modeldir"
	"shoal/internal/setting"
	"shoal/internal/task"
)

// Trained is a model that a run wrote to a folder (see Config.Out).
type Trained struct {
	// OtherData allows Evaluate to use data that the run was not trained on.
	OtherData bool

	model *modeldir.Model
}

// OpenTrained opens the model in dir, and checks that it has every tensor that its config.json calls for.
func OpenTrained(dir string) (*Trained, error) {
	m, err := modeldir.Open(dir)
	if err != nil {
		return nil, err
	}
	return &Trained{model: m}, nil
}

// Close closes the model's file.
func (t *Trained) Close() error { return t.model.Close() }

// Evaluation is a trained model's result on held-out samples.
type Evaluation struct {
	Accuracy float64 // fraction of the labels predicted correctly
	Loss     float64 // mean over the labels
	Labels   int64

	// OtherData describes how the data differs from the run's data. It is empty if they are the same.
	OtherData string
}

// Evaluate repeats the run's final evaluation on the data in cfg.Files. It fails if the parameters have changed since
// the run ended. It also fails if the data has changed, unless t.OtherData is set.
func (t *Trained) Evaluate(ctx context.Context, cfg Config) (*Evaluation, error) {
	if err := cfg.Check(); err != nil {
		return nil, err
	}
	in := cfg.session().Inputs()
	in.Original, in.EvalOnly = t.model.Config.Data, true
	full, err := task.New(ctx, t.model.Task.Run, in)
	if err != nil {
		return nil, setting.Wrap(ctx, err)
	}
	defer full.Close()
	if full.Eval == nil && full.Run.Data.Eval > 0 {
		return nil, setting.Invalid("data", fmt.Errorf(
			"%s is too short to hold anything out: there is nothing to evaluate on", full.Run.Data.Source))
	}
	if full.Eval == nil {
		return nil, fmt.Errorf("the run file holds nothing out (data.eval: 0)")
	}
	other := ""
	if got, want := full.Identity(), t.model.Config.Data; got != nil && want != nil {
		other = want.Compare(*got)
	}
	if other != "" && !t.OtherData {
		return nil, setting.Invalid("data", fmt.Errorf("this is not the data that the run trained on: %s "+
			"(%s to evaluate on it anyway)", other, setting.AllowOtherData))
	}
	dev, err := cfg.session().Hardware().Open(full.DeviceConfig(1))
	if err != nil {
		return nil, err
	}
	defer dev.Close()
	if dev.Choice != "" && cfg.OnNotice != nil {
		cfg.OnNotice(dev.Choice)
	}
	res, err := t.model.Verify(ctx, dev.Device, full)
	if err != nil {
		return nil, err
	}
	return &Evaluation{Accuracy: float64(res.Correct) / float64(res.EvalCount), Loss: res.EvalLoss, Labels: res.EvalCount,
		OtherData: other}, nil
}

// Sampling configures Trained.Sample.
type Sampling struct {
	Prompt      string
	Tokens      int     // bytes to add
	Temperature float64 // 0 always takes the likeliest byte
	TopK        int     // choose among this many of the likeliest bytes; 0 means all
	Seed        uint64  // different seeds give different texts
}

// Continues reports whether this is a byte-level language model, which Sample requires.
func (t *Trained) Continues() bool { return t.model.Continues() }

// Sample continues a text with a byte-level language model. It writes the prompt to w, then each byte as it is
// generated. It writes nothing if the parameters have changed since the run ended.
func (t *Trained) Sample(ctx context.Context, w io.Writer, s Sampling) error {
	return t.model.Sample(ctx, w, modeldir.Sampling(s))
}
