package runfile

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"

	"shoal/internal/family"
	"shoal/internal/setting"
)

// A Fault is one problem in a run file.
type Fault struct {
	Line    int    // counted from 1; 0 if the fault is not tied to a line
	Key     string // such as "train.lr"; may be empty
	Problem string // what is wrong
}

// String formats the fault as "line N: key: problem", without the parts that are missing.
func (f Fault) String() string {
	at := ""
	if f.Line > 0 {
		at = fmt.Sprintf("line %d: ", f.Line)
	}
	if f.Key != "" {
		at += f.Key + ": "
	}
	return at + f.Problem
}

// Faults is the error type of this package. It lists one or more faults, in line order.
type Faults []Fault

// Error joins the faults on one line.
func (f Faults) Error() string {
	var all []string
	for _, one := range f {
		all = append(all, one.String())
	}
	return strings.Join(all, "; ")
}

// Validate checks that all values are allowed and agree with each other. Any error is of type [Faults]. [Parse] already
// validates; call Validate after changing a Run.
func (r *Run) Validate() error {
	if faults := r.faults(); len(faults) > 0 {
		return faults
	}
	return nil
}

func (r *Run) faults() (faults Faults) {
	list := fields(r)
	for i := range list {
		f := &list[i]
		switch {
		case f.off && !f.zero():
			problem := fmt.Sprintf("is %s, but this key has no meaning with %s", short(f.text()), r.kindOf(f.key))
			faults = append(faults, Fault{Key: f.key, Problem: problem})
		case !f.off && !f.ok():
			faults = append(faults, f.refuse(f.text(), 0))
		}
	}
	if len(faults) > 0 {
		return faults
	}
	return r.conflicts()
}

// kindOf returns the setting that decides whether key applies, such as "model.type gpt".
func (r *Run) kindOf(key string) string {
	if strings.HasPrefix(key, "data.") {
		return "data.source " + r.Data.Source
	}
	if section, _, _ := strings.Cut(key, "."); section == "train" || section == "precision" || section == "trust" {
		return "train.islands 1"
	}
	if r.Model.Language() && strings.HasPrefix(key, "lora.") {
		return "lora.rank 0"
	}
	if r.Model.Llama() && strings.HasPrefix(key, "model.rope_") && key != "model.rope_share" &&
		key != "model.rope_local_theta" {
		return "model.rope_scaling " + r.Model.RopeScaling
	}
	return "model.type " + r.Model.Type
}

// refuse returns the fault for text, an invalid value of f.
func (f *field) refuse(text string, line int) Fault {
	how := ""
	if strings.ContainsAny(text, "0123456789") {
		switch f.value.(type) {
		case *int, *uint64:
			if digits(text) == "" || strings.Trim(text, "+-0123456789") != "" {
				how = ", with digits only, as in 1000"
			}
		case *float64:
			if strings.Contains(text, ",") {
				how = ", with a decimal point, as in 0.002"
			}
		}
	}
	return Fault{Line: line, Key: f.key,
		Problem: fmt.Sprintf("%s is not allowed here, use %s%s", short(text), f.allowed, how)}
}

// A pair is a model.type and a data.source.
type pair struct{ model, source string }

// pairs lists the valid combinations. If a run file leaves the choice open, the first one that fits is used.
var pairs = allPairs()

// preferredPairs decides the model type of a run file that names none.
var preferredPairs = []pair{{"vit", "digits"}, {"gpt", "text"}, {"gpt", "tokens"}, {"vit", "mnist"},
	{"gpt", "texts"}, {"gpt", "jsonl"}, {"vit", "images"}, {Custom, Custom},
	{"llama", "text"}, {"llama", "tokens"}, {"llama", "texts"}, {"llama", "jsonl"}, {"llama", "chat"}}

func allPairs() []pair {
	list := slices.Clone(preferredPairs)
	for _, model := range family.Types() {
		sources := []string{"text", "tokens", "texts", "jsonl", "chat"}
		if family.TraitsOf(model).Vision {
			sources = []string{"digits", "mnist", "images"}
		}
		for _, source := range sources {
			if p := (pair{model, source}); !slices.Contains(list, p) {
				list = append(list, p)
			}
		}
	}
	return list
}

// modelFor returns the usual model type for a valid source.
func modelFor(source string) string {
	return pairs[slices.IndexFunc(pairs, func(p pair) bool { return p.source == source })].model
}

// maxValues bounds the memory of a microbatch of images, in float32 values.
const maxValues = 1 << 28

// maxLogits limits the logits of a microbatch, in float32 values.
const maxLogits = 1 << 30

// MaxContext returns the largest model.context that a language model with these positions and this vocabulary allows.
func (m Model) MaxContext() int { return min(1<<16, m.Longest(), maxLogits/m.Vocab) }

// maxMicrobatch returns the largest microbatch that these limits allow.
func (r *Run) maxMicrobatch() int {
	switch m := &r.Model; {
	case m.Vision():
		return max(1, maxValues/(m.Channels*m.Image*m.Image))
	case m.Language():
		return max(1, maxLogits/m.Vocab/m.Context)
	}
	return math.MaxInt
}

// A conflict is a rule that involves several keys.
type conflict struct {
	wrong   bool
	key     string
	problem string
}

// conflicts returns the faults that involve several keys. Each value must already be valid by itself.
func (r *Run) conflicts() (faults Faults) {
	m, d, t := &r.Model, &r.Data, &r.Train
	vit, language, custom := m.Vision(), m.Language(), m.Type == Custom
	const hint = "; " + setting.OtherImages
	for _, c := range append([]conflict{
		{!slices.Contains(pairs, pair{m.Type, d.Source}), "data.source",
			fmt.Sprintf("%s is for model.type %s, not %s", d.Source, modelFor(d.Source), m.Type)},
		{vit && m.Image%m.Patch != 0, "model.patch", fmt.Sprintf("%d does not divide model.image, %d", m.Patch, m.Image)},
		{!custom && m.HeadDim == 0 && m.Dim%m.Heads != 0, "model.heads",
			fmt.Sprintf("%d does not divide model.dim, %d", m.Heads, m.Dim)},
		{m.KVHeads > 0 && m.Heads%m.KVHeads != 0, "model.kv_heads",
			fmt.Sprintf("%d does not divide model.heads, %d", m.KVHeads, m.Heads)},
		{m.Llama() && cmp.Or(m.HeadDim, m.Dim/m.Heads)%2 != 0, "model.head_dim",
			"the rotary embedding needs heads of an even width"},
		{m.Positions > 0 && m.Context > m.Positions, "model.context",
			fmt.Sprintf("%d is more than the model's %d positions", m.Context, m.Positions)},
		{m.Llama() && !family.Stretches(m.Type, m.RopeScaling), "model.rope_scaling",
			fmt.Sprintf("%s is not for model.type %s", m.RopeScaling, m.Type)},
		{m.RopeScaling == "longrope" && m.Context > m.RopePositions, "model.context",
			fmt.Sprintf("%d is more than the %d positions that Shoal supports with longrope", m.Context, m.RopePositions)},
		{(m.RopeScaling == "llama3" || m.RopeScaling == "yarn") && m.RopeHighFreq <= m.RopeLowFreq, "model.rope_high_freq",
			"must be more than model.rope_low_freq"},
		{(d.Source == "digits" || d.Source == "mnist") && vit && m.Channels != 1, "model.channels",
			fmt.Sprintf("%d is not allowed here, digits have 1%s", m.Channels, hint)},
		{d.Source == "images" && vit && m.Channels != 1 && m.Channels != 3, "model.channels",
			fmt.Sprintf("%d is not allowed here, use 1 for grey or 3 for colour", m.Channels)},
		{d.Source == "digits" && vit && m.Classes < 10, "model.classes",
			fmt.Sprintf("%d is not allowed here, digits have 10%s", m.Classes, hint)},
		{d.Bytes() && language && m.Vocab < 256, "model.vocab",
			fmt.Sprintf("%d is not allowed here, text has 256 different bytes", m.Vocab)},
		{t.Microbatch > t.Batch, "train.microbatch", fmt.Sprintf("%d is more than train.batch, %d", t.Microbatch, t.Batch)},
		{vit && t.Microbatch > r.maxMicrobatch(), "train.microbatch",
			fmt.Sprintf("%d images are more than %d values, use fewer", t.Microbatch, maxValues)},
		{language && t.Microbatch > r.maxMicrobatch(), "train.microbatch",
			fmt.Sprintf("%d samples of model.context x model.vocab scores are more than %d values, use fewer",
				t.Microbatch, maxLogits)},
		{language && m.Context > maxLogits/m.Vocab, "model.context",
			fmt.Sprintf("%d tokens x model.vocab %d are more than %d scores, use less", m.Context, m.Vocab, maxLogits)},
		{t.MinLR > t.LR, "train.min_lr", fmt.Sprintf("%s is more than train.lr, %s", decimal(t.MinLR), decimal(t.LR))},
		{t.MinLR > 0 && t.Schedule != "cosine", "train.min_lr",
			"has no meaning with schedule " + t.Schedule + ", leave it out"},
		{r.Precision.Exact && r.Precision.Compute != "float32", "precision.compute",
			r.Precision.Compute + " changes the result, because only GPUs use it: set exact: false as well"},
		{r.LoRA.On() && r.Precision.Params != "fp32", "precision.params",
			"adapters need fp32, because bf16 would round their updates away; lora.base sets the model's format"},
		{t.Warmup > t.Steps, "train.warmup", fmt.Sprintf("%d is more than train.steps, %d", t.Warmup, t.Steps)},
		{t.EvalEvery > 0 && !custom && d.Eval == 0, "train.eval_every", "needs held-out samples, but data.eval is 0"},
		{t.Keep == "best" && t.EvalEvery == 0, "train.keep", "best needs evaluations to compare: set train.eval_every"},
		{r.Mesh.Strategy == "pipeline" && (r.Precision.Reduce == "fp32" || r.Precision.Reduce == "bf16"), "precision.reduce",
			"must be fixed32 or fixed16 with mesh.strategy pipeline, which adds gradients in any order"},
		{r.Mesh.InFlight > 0 && r.Mesh.Strategy != "pipeline", "mesh.in_flight",
			"has no effect without mesh.strategy pipeline: set that, or leave this out"},
	}, r.islandConflicts()...) {
		if c.wrong {
			faults = append(faults, Fault{Key: c.key, Problem: c.problem})
		}
	}
	return faults
}

// short quotes user input for a one-line message, truncating it if it is long.
func short(text string) string {
	const limit = 40
	if r := []rune(text); len(r) > limit {
		text = string(r[:limit]) + "..."
	}
	return fmt.Sprintf("%q", text)
}
