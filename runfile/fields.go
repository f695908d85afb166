package runfile

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"shoal/fsdp"
	"shoal/internal/family"
)

// A field describes one key of the run file. Rules that involve several keys are in validate.go.
type field struct {
	key      string // "train.lr"
	value    any    // points into a Run: *string, *int, *uint64, *float64 or *bool
	allowed  string
	help     string
	ok       func() bool // whether the value is allowed
	choices  []string    // the allowed values, if the key is an enumeration
	off      bool        // the key does not apply to this model type or data source
	local    bool        // the value is specific to this machine and not part of the run
	remark   bool        // the value is for people, and not part of the run
	unquoted bool        // the value is a string, but true and false are written unquoted
	words    bool        // the value is a set of words, which may be written as a list
	implicit bool        // the value is left out of the canonical form; see addedLater
}

// fields lists the keys of r in the order of the documentation.
func fields(r *Run) []field {
	return slices.Concat([]field{name("name", &r.Name, "name of the run"),
		remark("about", &r.About, 200, "what the run is for, shown on its page and in its report; not part of the run"),
		remark("by", &r.By, 60, "who asks for help, shown there too; not part of the run")},
		modelFields(&r.Model), ropeFields(&r.Model), loraFields(r), dataFields(&r.Data), trainFields(&r.Train),
		islandFields(&r.Train), otherFields(r))
}

// modelTypes lists the values of model.type. Custom is the third, as in the run files that saved models hold.
var modelTypes = slices.Insert(family.Types(), 2, Custom)

func modelFields(m *Model) []field {
	vit, llama, mlp, own := m.Vision(), m.Llama(), m.traits().MLPKeys, m.ifOwn
	return []field{
		choice("model.type", &m.Type, "model architecture; with `custom`, a Go program supplies the model",
			modelTypes...),
		only(m.Type != Custom, folder("model.from", &m.From,
			"model to start from: a folder, a checkpoint, or a name on Hugging Face; `--from` overrides it")),
		only(vit, integer("model.image", &m.Image, 1, 1024, "width and height of an image in pixels")),
		only(vit, integer("model.patch", &m.Patch, 1, 1024, "width and height of a patch in pixels; must divide `image`")),
		only(vit, integer("model.channels", &m.Channels, 1, 64, "values per pixel; digits have 1")),
		only(m.Type != Custom, integer("model.dim", &m.Dim, 1, 16384, "embedding width")),
		only(m.Type != Custom, integer("model.depth", &m.Depth, 1, 1024, "number of transformer blocks")),
		only(m.Type != Custom, integer("model.heads", &m.Heads, 1, 1024, "number of attention heads; must divide `dim`")),
		only(vit, integer("model.classes", &m.Classes, 1, 65536, "number of classes; at least 10 for digits")),
		only(m.Language(), integer("model.vocab", &m.Vocab, 1, 1<<24, "vocabulary size; at least 256 for text")),
		only(m.Language(), integer("model.context", &m.Context, 1, 65536, "context length: tokens per sample")),
		only(m.Language(), addedLater("0", integer("model.positions", &m.Positions, 0, 1<<24,
			"longest sequence that the model can take; 0 means `context`"))),
		only(llama, integer("model.kv_heads", &m.KVHeads, 0, 1024,
			"number of key and value heads; must divide `heads`; 0 means `heads`")),
		only(llama, integer("model.head_dim", &m.HeadDim, 0, 16384,
			"width of a head; must be even; 0 means `dim` / `heads`")),
		only(mlp, integer("model.hidden", &m.Hidden, 0, 1<<17, "width of the MLP; 0 means 4 x `dim`")),
		only(mlp, number("model.norm_eps", &m.NormEps, 1e-20, 1, "epsilon of the norms")),
		only(llama, boolean("model.untied", &m.Untied, "whether the head has its own weights instead of the embedding's")),
		own(integer("model.window", &m.Window, 0, 1<<24, "sliding window: tokens that a token sees; 0 for all")),
		own(integer("model.full_every", &m.FullEvery, 0, 1024, "every n-th block has no window; 0 for none")),
		own(integer("model.query_scalar", &m.QueryScalar, 0, 1<<24,
			"its square root divides the attention scores; 0 means `head_dim`")),
		own(integer("model.no_rope_every", &m.NoRopeEvery, 0, 1024, "every n-th block has no rotary embedding; 0 for none")),
		own(number("model.embedding_scale", &m.EmbeddingScale, 0, 1e6, "multiplies the embeddings; 0 means 1")),
		own(number("model.attention_scale", &m.AttentionScale, 0, 1e6,
			"multiplies the attention scores; 0 means 1 / sqrt(`head_dim`)")),
		own(number("model.residual_scale", &m.ResidualScale, 0, 1e6, "multiplies what a block adds; 0 means 1")),
		own(number("model.logit_divisor", &m.LogitDivisor, 0, 1e6, "divides the logits; 0 means 1")),
	}
}

// ifOwn marks a key that only some families have.
func (m *Model) ifOwn(f field) field {
	return only(family.HasKey(m.Type, strings.TrimPrefix(f.key, "model.")), f)
}

// maxFactors limits the text of longrope's factors, in bytes.
const maxFactors = 1 << 14

func factors(key string, p *string, help string) field {
	return field{key: key, value: p, help: help, allowed: "positive numbers, separated by spaces",
		ok: func() bool {
			return len(*p) <= maxFactors && !strings.ContainsFunc(*p, unicode.IsControl) && family.Factors(*p) != nil
		}}
}

func ropeFields(m *Model) []field {
	scaling := choice("model.rope_scaling", &m.RopeScaling, "how the rotary embedding is stretched for long sequences",
		"none", "linear", "llama3", "yarn", "longrope")
	if m.Llama() {
		scaling = optional(scaling)
	}
	is := func(kinds ...string) bool { return m.Llama() && slices.Contains(kinds, m.RopeScaling) }
	return []field{
		only(m.Llama(), number("model.rope_theta", &m.RopeTheta, 1, 1e12, "base of the rotary embedding's wavelengths")),
		only(m.Llama(), scaling),
		only(is("linear", "llama3", "yarn"), number("model.rope_factor", &m.RopeFactor, 1, 1e6,
			"factor by which it is stretched")),
		only(is("llama3", "yarn"), number("model.rope_low_freq", &m.RopeLowFreq, 1e-6, 1e6,
			"llama3's `low_freq_factor`, or yarn's `beta_slow`")),
		only(is("llama3", "yarn"), number("model.rope_high_freq", &m.RopeHighFreq, 1e-6, 1e6,
			"llama3's `high_freq_factor`, or yarn's `beta_fast`")),
		only(is("llama3", "yarn", "longrope"), integer("model.rope_positions", &m.RopePositions, 1, 1<<24,
			"the scaling's `original_max_position_embeddings`")),
		only(is("yarn", "longrope"), number("model.rope_gain", &m.RopeGain, 0, 1e6,
			"the scaling's `attention_factor`; 0 for the usual one")),
		only(is("longrope"), factors("model.rope_short", &m.RopeShort, "longrope's `short_factor`")),
		only(is("longrope"), factors("model.rope_long", &m.RopeLong, "longrope's `long_factor`, for other programs")),
		m.ifOwn(number("model.rope_local_theta", &m.RopeLocalTheta, 0, 1e12,
			"`rope_theta` of the blocks with a window, which are not stretched; 0 means the same")),
		m.ifOwn(number("model.rope_share", &m.RopeShare, 0, 1, "the part of a head that is rotated; 0 means all")),
	}
}

func dataFields(d *Data) []field {
	return []field{
		choice("data.source", &d.Source, "kind of training data; with `custom`, a Go program supplies it",
			"digits", "mnist", "text", "tokens", "texts", "jsonl", "chat", "images", Custom),
		only(d.Files(), path("data.path", &d.Path,
			"where the files are on this machine; not part of the run; `--data` overrides it")),
		only(d.Source == "digits", integer("data.samples", &d.Samples, 1, 1<<30,
			"number of training samples to generate; each is used once per epoch")),
		only(d.Source != Custom, integer("data.eval", &d.Eval, 0, 1<<24,
			"maximum number of held-out samples to evaluate on; 0 for no evaluation")),
		only(d.Source == "digits", seed("data.seed", &d.Seed, "random seed for the generated digits")),
		only(d.Source == "tokens", width("data.width", &d.Width, "bits per token; with 8, any file is read byte by byte")),
		only(d.Source == "chat", addedLater("", field{key: "data.columns", value: &d.Columns,
			help:    "the columns or keys with the question and the answer, unless they have the usual names",
			allowed: "two different names, as in QUESTION,ANSWER, or empty",
			ok: func() bool {
				return d.Columns == "" ||
					d.ColumnNames() != nil && len(d.Columns) <= maxPath && !strings.ContainsFunc(d.Columns, isControl)
			}})),
		only(d.Source == "chat" || d.Source == "jsonl", addedLater("false", boolean("data.skip_bad", &d.SkipBad,
			"whether to leave out records that can't be read, instead of stopping"))),
	}
}

const maxSteps = 1_000_000_000

func trainFields(t *Train) []field {
	return []field{
		integer("train.steps", &t.Steps, 1, maxSteps, "number of training steps"),
		addedLater("0", number("train.epochs", &t.Epochs, 0, 1e6, "passes over the data; if not 0, it replaces `steps`")),
		integer("train.batch", &t.Batch, 1, 65536, "global batch size: samples per step"),
		integer("train.microbatch", &t.Microbatch, 1, 65536, "samples that a peer computes at once; at most `batch`"),
		number("train.lr", &t.LR, 1e-12, 100, "peak learning rate"),
		number("train.min_lr", &t.MinLR, 0, 100, "learning rate at the end of a cosine schedule; at most `lr`"),
		choice("train.schedule", &t.Schedule, "learning rate schedule after the warmup", "cosine", "constant"),
		integer("train.warmup", &t.Warmup, 0, 1_000_000_000, "number of warmup steps; at most `steps`"),
		number("train.beta1", &t.Beta1, 0, 0.999999, "AdamW's decay rate for the mean gradient"),
		number("train.beta2", &t.Beta2, 0, 0.999999, "AdamW's decay rate for the mean squared gradient"),
		number("train.eps", &t.Eps, 1e-20, 1, "AdamW's epsilon, added to the denominator"),
		number("train.weight_decay", &t.WeightDecay, 0, 100, "decoupled weight decay; not applied to norms and biases"),
		number("train.clip", &t.Clip, 0, 1e9, "maximum gradient norm; 0 for no clipping"),
		seed("train.seed", &t.Seed, "random seed for the initial parameters and the sample order"),
		patterns("train.frozen", &t.Frozen, "names of parameters that are not trained"),
		addedLater("0", integer("train.eval_every", &t.EvalEvery, 0, 1_000_000_000,
			"steps between evaluations on the held-out samples; 0 for only after the last step")),
		optional(choice("train.keep", &t.Keep, "which model to keep: the last step's, or the one with the best held-out loss",
			"last", "best")),
	}
}

func otherFields(r *Run) []field {
	h, islands := &r.Mesh, r.Train.InRounds()
	return []field{
		choice("mesh.strategy", &h.Strategy,
			"ddp shards nothing, zero1 shards optimizer state, zero2 also gradients, fsdp also parameters; "+
				"pipeline splits the model by layers; with central, one peer owns everything",
			"fsdp", "zero2", "zero1", "ddp", "pipeline", "central"),
		addedLater("0", integer("mesh.in_flight", &h.InFlight, 0, 1024,
			"pipeline only: the most microbatches on their way at once; 0 for enough to keep the peers busy")),
		integer("mesh.backups", &h.Backups, 0, 8,
			"extra peers that keep a copy of each shard, ready to take over; with ddp, every peer has a copy"),
		wrap("mesh.wrap", &h.Wrap, "how much is gathered and freed as one unit: a block, K blocks, or blocks up to N bytes"),
		boolOrAuto("mesh.reshard", &h.Reshard, "fsdp and pipeline: whether to free a gathered unit "+
			"between forward and backward; `auto` frees it if the model exceeds 64 MiB as float32"),
		choice("mesh.recompute", &h.Recompute, "whether to recompute activations in the backward pass",
			"auto", "always", "never"),
		integer("mesh.audit_every", &h.AuditEvery, 0, 1_000_000_000,
			"steps between checks that backups match their owners; 0 for no checks"),
		choice("mesh.timing", &h.Timing, "how soon a silent peer counts as lost: about 2.5 s with `lan`, 6 s with `wan`",
			"lan", "wan"),
		integer("mesh.lost_after", &h.LostAfter, 1, 86400,
			"seconds to wait when all holders of a shard are gone; then the run goes back to a checkpoint or ends"),
		addedLater("none", choice("mesh.offload", &h.Offload,
			"with `cpu`, a GPU peer keeps its shards and optimizer state in main memory instead of on the GPU",
			"none", "cpu")),
		optional(choice("mesh.standby", &h.Standby,
			"whether slow peers stand by: they then hold no state, as long as the others have enough memory",
			"auto", "never")),

		choice("precision.params", &r.Precision.Params, "format in which parameters are sent and used", "bf16", "fp32"),
		choice("precision.reduce", &r.Precision.Reduce, "format in which gradients are summed",
			"fixed32", "fixed16", "fp32", "bf16"),
		addedLater("true", boolean("precision.exact", &r.Precision.Exact,
			"whether to admit only peers that compute bit-identical results")),
		addedLater("float32", choice("precision.compute", &r.Precision.Compute,
			"format in which GPUs multiply; `bf16` implies `exact: false`; other peers always use float32",
			"float32", "bf16")),
		only(islands, choice("precision.outer", &r.Precision.Outer,
			"how islands are joined: 4 bits a parameter for each result, and 8 for the update", "int4")),

		choice("wire.packing", &r.Wire.Packing, "lossless compression of network traffic", "auto", "on", "off"),

		integer("checkpoint.every", &r.Checkpoint.Every, 0, 1_000_000_000, "steps between checkpoints; 0 for none"),
		integer("checkpoint.keep", &r.Checkpoint.Keep, 1, 1000, "number of recent checkpoints to keep"),

		only(islands, volunteers(&r.Trust.Volunteers, islands)),
	}
}

// addedLater marks a key that older run files lack. Its first argument is the value that such files imply. That value
// is left out of the canonical form, so their run ids and checkpoints stay valid.
func addedLater(before string, f field) field {
	f.implicit = f.text() == before
	return f
}

// optional is addedLater for a choice that older Go programs leave empty. Empty means the first choice.
func optional(f field) field {
	if p := f.value.(*string); *p == "" {
		*p = f.choices[0]
	}
	return addedLater(f.choices[0], f)
}

// MaxName is the maximum length of a run's name, in bytes.
const MaxName = 64

func name(key string, p *string, help string) field {
	return field{key: key, value: p, help: help,
		allowed: fmt.Sprintf("1 to %d of the characters a-z, A-Z, 0-9, `.`, `-` and `_`", MaxName),
		ok: func() bool {
			return len(*p) >= 1 && len(*p) <= MaxName && strings.Trim(*p,
				"abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789.-_") == ""
		}}
}

func remark(key string, p *string, most int, help string) field {
	return field{key: key, value: p, help: help, remark: true,
		allowed: fmt.Sprintf("one line of at most %d characters, without control characters", most),
		ok: func() bool {
			return utf8.ValidString(*p) && utf8.RuneCountInString(*p) <= most && !strings.ContainsFunc(*p, isControl)
		}}
}

func choice(key string, p *string, help string, of ...string) field {
	return field{key: key, value: p, help: help, allowed: "`" + strings.Join(of, "`, `") + "`", choices: of,
		ok: func() bool { return slices.Contains(of, *p) }}
}

func wrap(key string, p *string, help string) field {
	return field{key: key, value: p, help: help, allowed: "`block`, `layers:K`, `bytes:N`, with whole numbers from 1",
		ok: func() bool { return fsdp.Wrap(*p).Valid() }}
}

func patterns(key string, p *string, help string) field {
	return field{key: key, value: p, help: help,
		allowed: fmt.Sprintf("names separated by spaces, up to %d bytes in all; * matches any text", maxPatterns),
		ok: func() bool {
			_, err := fsdp.FrozenBy(*p)
			return err == nil && len(*p) <= maxPatterns && !strings.ContainsFunc(*p, unicode.IsControl)
		}}
}

const maxPatterns = 4096

// only marks a key as specific to certain models or data sources.
func only(applies bool, f field) field {
	f.off = !applies
	return f
}

// maxPath is the maximum length of a path, in bytes.
const maxPath = 4096

func path(key string, p *string, help string) field {
	return field{key: key, value: p, help: help, local: true,
		allowed: fmt.Sprintf("a path of at most %d bytes without control characters, or a list of them", maxPath),
		ok: func() bool {
			return !slices.ContainsFunc(strings.Split(*p, "\n"), func(path string) bool {
				return len(path) > maxPath || strings.ContainsFunc(path, isControl)
			})
		}}
}

func folder(key string, p *string, help string) field {
	return field{key: key, value: p, help: help, local: true,
		allowed: fmt.Sprintf("a path of at most %d bytes without control characters", maxPath),
		ok:      func() bool { return len(*p) <= maxPath && !strings.ContainsFunc(*p, isControl) }}
}

// isControl reports whether r is not allowed in a path. YAML produces such characters from \t, \n, \N, \L and \P in a
// double-quoted Windows path like "C:\temp".
func isControl(r rune) bool { return unicode.IsControl(r) || r == '\u2028' || r == '\u2029' }

func width(key string, p *int, help string) field {
	return field{key: key, value: p, help: help, allowed: "`8`, `16`, `32`",
		ok: func() bool { return *p == 8 || *p == 16 || *p == 32 }}
}

func integer(key string, p *int, lo, hi int, help string) field {
	return field{key: key, value: p, help: help, allowed: fmt.Sprintf("a whole number from %d to %d", lo, hi),
		ok: func() bool { return *p >= lo && *p <= hi }}
}

func seed(key string, p *uint64, help string) field {
	return field{key: key, value: p, help: help,
		allowed: fmt.Sprintf("a whole number from 0 to %d", uint64(math.MaxUint64)),
		ok:      func() bool { return true }}
}

func number(key string, p *float64, lo, hi float64, help string) field {
	return field{key: key, value: p, help: help, allowed: fmt.Sprintf("a number from %s to %s", decimal(lo), decimal(hi)),
		ok: func() bool { return *p >= lo && *p <= hi }}
}

func boolean(key string, p *bool, help string) field {
	return field{key: key, value: p, help: help, allowed: "`true`, `false`", ok: func() bool { return true }}
}

// boolOrAuto describes a key that is true, false or auto.
func boolOrAuto(key string, p *string, help string) field {
	f := choice(key, p, help, "auto", "true", "false")
	f.unquoted = true
	return f
}

// decimal returns the shortest string that parses back to f.
func decimal(f float64) string { return strconv.FormatFloat(f, 'g', -1, 64) }

// text returns the value as it is written in a run file.
func (f *field) text() string {
	switch p := f.value.(type) {
	case *float64:
		return decimal(*p)
	case *int:
		return strconv.Itoa(*p)
	case *uint64:
		return strconv.FormatUint(*p, 10)
	case *bool:
		return strconv.FormatBool(*p)
	case *string:
		return *p
	}
	return ""
}

// trySet sets the value from text and reports whether it is allowed. If it is not, the old value is kept.
func (f *field) trySet(text string) bool {
	was := f.text()
	if f.set(text) && f.ok() {
		return true
	}
	f.set(was)
	return false
}

// set parses text without checking its range. It returns false if text has the wrong type.
func (f *field) set(text string) bool {
	var err error
	if _, free := f.value.(*string); !free || f.choices != nil {
		text = strings.TrimSpace(text)
	}
	switch p := f.value.(type) {
	case *string:
		if *p = text; f.words {
			*p = sortWords(text)
		}
		for _, c := range f.choices {
			if strings.EqualFold(c, text) {
				*p = c
			}
		}
	case *bool:
		*p = strings.EqualFold(text, "true")
		return *p || strings.EqualFold(text, "false")
	case *int:
		*p, err = strconv.Atoi(digits(text))
	case *uint64:
		*p, err = strconv.ParseUint(digits(text), 10, 64)
	case *float64:
		if *p, err = strconv.ParseFloat(text, 64); *p == 0 {
			*p = 0 // turn -0 into 0
		}
		return err == nil && strings.Trim(text, "+-.0123456789_eE") == ""
	}
	return err == nil
}

// digits removes the underscores from a number like 1_000. It returns "" if the number starts or ends with an
// underscore, or has a leading zero, which some parsers read as octal.
func digits(text string) string {
	n := strings.TrimLeft(text, "+-")
	if len(n) > 1 && n[0] == '0' || strings.HasPrefix(n, "_") || strings.HasSuffix(n, "_") {
		return ""
	}
	return strings.ReplaceAll(text, "_", "")
}

// zero reports whether the field has its zero value, as it must if the key does not apply.
func (f *field) zero() bool {
	was := f.text()
	return was == "" || was == "0" || was == "false"
}

// clear sets the value to zero.
func (f *field) clear() {
	switch p := f.value.(type) {
	case *string:
		*p = ""
	case *int:
		*p = 0
	case *uint64:
		*p = 0
	case *float64:
		*p = 0
	case *bool:
		*p = false
	}
}
