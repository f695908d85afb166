package shoal

import (
	"context"
	"fmt"
	"io"

	"shoal/internal/cache"
	"shoal/internal/modeldir"
	"shoal/internal/setting"
	"shoal/runfile"
)

// Trained is a model that a run wrote to a folder (see Config.Out), or one downloaded from Hugging Face.
type Trained struct {
	// OtherData allows Evaluate to use data that the run was not trained on.
	OtherData bool
	// Columns and SkipBad, if set, replace data.columns and data.skip_bad of the model's run in Evaluate.
	Columns string
	SkipBad bool
	// DType is the number format in which Merge writes the weights: "fp32", the default, or "bf16". For
	// ExportGGUF it is "bf16", the default, or "q8_0".
	DType string

	model *modeldir.Model
}

// OpenTrained opens the model in dir, and checks that it has every tensor that its config.json calls for.
func OpenTrained(dir string) (*Trained, error) { return trained(modeldir.Open(dir)) }

// OpenWithAdapter opens the model in dir with a LoRA adapter: the folder that a run wrote, or one from peft.
func OpenWithAdapter(dir, adapter string) (*Trained, error) {
	return trained(modeldir.OpenWithAdapter(dir, adapter))
}

func trained(m *modeldir.Model, err error) (*Trained, error) {
	if err != nil {
		return nil, err
	}
	m.Host = hostOf(Config{})
	return &Trained{model: m}, nil
}

// Use says what Sample, Chat and Merge work with. Call it before them. They follow the fields Device, Cores, Kernel,
// Cache and OnWork. Without Use, they work as with the zero Config.
func (t *Trained) Use(cfg Config) error {
	t.model.Host = hostOf(cfg)
	return cfg.Check()
}

func hostOf(cfg Config) modeldir.Host {
	return modeldir.Host{Hardware: cfg.session().Hardware(), Cache: cache.At(cfg.Cache), Progress: cfg.OnWork}
}

// Merge writes a model and its adapter to the folder out, as one whole model. It tells notice, which may be nil, about
// files in out that conflict with the model.
func (t *Trained) Merge(ctx context.Context, out string, notice func(text string)) error {
	return t.model.Merge(ctx, out, t.DType, notice)
}

// Close frees the model's memory and closes its files.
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
// the run ended. It also fails if the data has changed, unless t.OtherData is set. A model that Shoal didn't train is
// evaluated on all of the data.
func (t *Trained) Evaluate(ctx context.Context, cfg Config) (*Evaluation, error) {
	if err := cfg.Check(); err != nil {
		return nil, err
	}
	full, other, err := t.model.OpenData(ctx, cfg.session().Inputs(),
		runfile.Data{Columns: t.Columns, SkipBad: t.SkipBad})
	if err != nil {
		return nil, err
	}
	defer full.Close()
	if other != "" && !t.OtherData {
		return nil, setting.Invalid("data", fmt.Errorf("this is not the data that the run trained on: %s "+
			"(%s to evaluate on it anyway)", other, setting.AllowOtherData))
	}
	for _, note := range full.EvalNotes() {
		if cfg.OnNotice != nil {
			cfg.OnNotice(note)
		}
	}
	dev, err := cfg.session().Hardware().Open(full.DeviceConfig(1))
	if err != nil {
		return nil, err
	}
	defer dev.Close()
	dev.OnFull = cfg.OnNotice
	if dev.Choice != "" && cfg.OnNotice != nil {
		cfg.OnNotice(dev.Choice)
	}
	res, err := t.model.Evaluate(ctx, dev, full, hostOf(cfg))
	if err != nil {
		return nil, err
	}
	return &Evaluation{Accuracy: float64(res.Correct) / float64(res.EvalCount), Loss: res.EvalLoss, Labels: res.EvalCount,
		OtherData: other}, nil
}

// Sampling configures Trained.Sample and Trained.Chat. In a byte-level model, a token is a byte.
type Sampling struct {
	Prompt      string  // the text to continue, or the message to answer
	Tokens      int     // maximum number of tokens to add
	Temperature float64 // 0 always takes the likeliest token
	TopK        int     // choose among this many of the likeliest tokens; 0 means all
	Seed        uint64  // different seeds give different texts
	TopP        float64 // choose among the likeliest tokens that add up to this probability; 0 means all
}

// Check returns a *ConfigError if a setting is out of range.
func (s Sampling) Check() error { return modeldir.Sampling(s).Check() }

// Advised returns s with the temperature, top-k and top-p of the model's generation_config.json, where it has them.
func (t *Trained) Advised(s Sampling) (Sampling, error) {
	advised, err := t.model.Advised(modeldir.Sampling(s))
	return Sampling(advised), err
}

// Continues reports whether this is a language model that is byte-level or has a tokenizer, which Sample requires.
func (t *Trained) Continues() bool { return t.model.Continues() }

// Sample continues a text until the model ends it or s.Tokens is reached. It writes the prompt to w, then each token
// as it is generated. It writes nothing if the parameters have changed since the run ended.
//
// The first call of Sample or Chat loads the model, which then stays in memory until Close. Calls run one at a time.
func (t *Trained) Sample(ctx context.Context, w io.Writer, s Sampling) error {
	return t.model.Sample(ctx, w, modeldir.Sampling(s))
}

// Message is one turn of a chat.
type Message struct {
	Role    string // "system", "user" or "assistant"
	Content string
}

// Answer is the result of Trained.Chat.
type Answer struct {
	Text     string
	Complete bool // the model ended it, rather than a limit
	Dropped  int  // how many of the oldest messages didn't fit in the model's context; a system text always stays
}

// Chats reports whether the model has a chat template, which Chat requires. It fails if the template is unusable.
func (t *Trained) Chats() (bool, error) { return t.model.Chats() }

// System returns the system text that all training chats had, or "". A chat's history should begin with it.
func (t *Trained) System() string { return t.model.System() }

// Chat answers the user's message s.Prompt, which follows the history. It writes the answer to w as it is generated.
func (t *Trained) Chat(ctx context.Context, w io.Writer, history []Message, s Sampling) (Answer, error) {
	messages := make([]modeldir.Message, len(history))
	for i, m := range history {
		messages[i] = modeldir.Message(m)
	}
	answer, err := t.model.Chat(ctx, w, messages, modeldir.Sampling(s))
	return Answer(answer), err
}
