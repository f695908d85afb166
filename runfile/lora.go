package runfile

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// LoRA describes the low-rank adapters that a run trains instead of the model in Model.From, which is called the base.
// The zero value means that the run trains the model itself.
type LoRA struct {
	Rank    int     `yaml:"rank"`
	Alpha   float64 `yaml:"alpha"`   // the adapters' output is multiplied by Alpha / Rank
	Targets string  `yaml:"targets"` // AllLinear, or names of layers separated by spaces
	Blocks  int     `yaml:"layers"`  // only this many of the last blocks get adapters; 0 means all
	Base    string  `yaml:"base"`    // how the base is kept and used: "fp32", "bf16" or "nf4"
	From    string  `yaml:"from"`    // local folder of an adapter to train further; its contents are part of the run
}

// AllLinear is the value of LoRA.Targets that selects every linear layer of the model's blocks.
const AllLinear = "all-linear"

const defaultRank = 8

// On reports whether the run trains adapters.
func (l LoRA) On() bool { return l.Rank > 0 }

// Layers returns the names in Targets, or nil for AllLinear.
func (l LoRA) Layers() []string {
	if l.Targets == AllLinear {
		return nil
	}
	return strings.Fields(l.Targets)
}

// UseLoRA makes the run train adapters. It keeps a rank that is already set.
func (d *Draft) UseLoRA() {
	if !d.run.LoRA.On() {
		d.Set("lora.rank", defaultRank)
	}
}

// Adapter returns lora.from as set so far.
func (d *Draft) Adapter() string { return d.run.LoRA.From }

func loraFields(r *Run) []field {
	l, language := &r.LoRA, r.Model.Language()
	on := language && l.On()
	return []field{
		only(language, addedLater("0", integer("lora.rank", &l.Rank, 0, 1024,
			"rank of the adapters that are trained instead of the model in `from`; 0 for no LoRA"))),
		only(on, folder("lora.from", &l.From, "adapter to train further: a folder, or a name on Hugging Face")),
		only(on, number("lora.alpha", &l.Alpha, 1e-6, 1e6, "the adapters' output is multiplied by `alpha` / `rank`")),
		only(on, layers("lora.targets", &l.Targets, "linear layers that get an adapter")),
		only(on, addedLater("0", integer("lora.layers", &l.Blocks, 0, 1024,
			"number of blocks, counted from the last, that get adapters; 0 for all"))),
		only(on, choice("lora.base", &l.Base, "format in which the frozen model is kept and used; `nf4` is QLoRA",
			"fp32", "bf16", "nf4")),
	}
}

var layerNames = regexp.MustCompile(`^[\w.]+( [\w.]+)*$`)

func layers(key string, p *string, help string) field {
	return field{key: key, value: p, help: help, words: true,
		allowed: fmt.Sprintf("`%s`, or names such as `q_proj v_proj`", AllLinear),
		ok:      func() bool { return *p == AllLinear || len(*p) <= maxPatterns && layerNames.MatchString(*p) }}
}

// sortWords gives a set of words one spelling, whatever their order and separators.
func sortWords(text string) string {
	words := strings.Fields(strings.ReplaceAll(text, ",", " "))
	slices.Sort(words)
	return strings.Join(slices.Compact(words), " ")
}

// fitLoRA fills in the defaults that depend on the lora section. Any of its keys turns LoRA on.
func (d *Draft) fitLoRA(r *Run) {
	keys := []string{"lora.from", "lora.alpha", "lora.targets", "lora.layers", "lora.base"}
	if !d.Has("lora.rank") && slices.ContainsFunc(keys, d.Has) {
		r.LoRA.Rank = defaultRank
	}
	if !d.Has("lora.alpha") {
		r.LoRA.Alpha = float64(2 * r.LoRA.Rank)
	}
	if r.LoRA.On() && r.Model.Language() && !d.Has("precision.params") {
		r.Precision.Params = "fp32"
	}
}
