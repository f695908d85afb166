package runfile

import (
	"math"

	"shoal/internal/family"
)

// Run holds the settings of a run file. The zero value is not valid: start from [Default] or [Parse]. Fields that do
// not apply to the model type or data source must be zero.
type Run struct {
	Name       string     `yaml:"name"`
	About      string     `yaml:"about"` // what the run is for; it changes neither the run's id nor its result
	By         string     `yaml:"by"`    // who asks for help; likewise
	Model      Model      `yaml:"model"`
	Data       Data       `yaml:"data"`
	Train      Train      `yaml:"train"`
	Mesh       Mesh       `yaml:"mesh"`
	Precision  Precision  `yaml:"precision"`
	Wire       Wire       `yaml:"wire"`
	Checkpoint Checkpoint `yaml:"checkpoint"`
	LoRA       LoRA       `yaml:"lora"`
	Trust      Trust      `yaml:"trust"`
}

// Custom is the value of Model.Type and Data.Source when a Go program supplies its own model and data. The other fields
// of both sections must then be zero.
const Custom = "custom"

// Model describes the neural network: a vision transformer or a language model.
type Model struct {
	Type     string `yaml:"type"`     // a built-in type such as "vit", "gpt" or "llama", or Custom
	From     string `yaml:"from"`     // local folder of the model to start from; its contents are part of the run
	Image    int    `yaml:"image"`    // vit: width and height of an image in pixels
	Patch    int    `yaml:"patch"`    // vit: width and height of a patch in pixels; must divide Image
	Channels int    `yaml:"channels"` // vit: values per pixel
	Dim      int    `yaml:"dim"`      // embedding width
	Depth    int    `yaml:"depth"`    // number of transformer blocks
	Heads    int    `yaml:"heads"`    // number of attention heads; must divide Dim
	Classes  int    `yaml:"classes"`  // vit: number of classes
	Vocab    int    `yaml:"vocab"`    // language models: vocabulary size
	Context  int    `yaml:"context"`  // language models: tokens per sample

	Positions int     `yaml:"positions"` // language models: the longest sequence; 0 means Context
	KVHeads   int     `yaml:"kv_heads"`  // Llama family: number of key and value heads; 0 means Heads
	HeadDim   int     `yaml:"head_dim"`  // Llama family: width of a head; 0 means Dim / Heads
	Hidden    int     `yaml:"hidden"`    // Llama family and hf-vit: width of the MLP; 0 means 4 * Dim
	NormEps   float64 `yaml:"norm_eps"`  // Llama family and hf-vit: epsilon of the norms
	Untied    bool    `yaml:"untied"`    // Llama family: the head doesn't share the embedding's weights

	// The rotary position embedding of the Llama family.
	RopeTheta     float64 `yaml:"rope_theta"`     // base of the wavelengths
	RopeScaling   string  `yaml:"rope_scaling"`   // "none" (or empty), "linear", "llama3", "yarn" or "longrope"
	RopeFactor    float64 `yaml:"rope_factor"`    // linear, llama3 and yarn: how much longer the wavelengths get
	RopeLowFreq   float64 `yaml:"rope_low_freq"`  // llama3: low_freq_factor; yarn: beta_slow
	RopeHighFreq  float64 `yaml:"rope_high_freq"` // llama3: high_freq_factor; yarn: beta_fast
	RopePositions int     `yaml:"rope_positions"` // llama3, yarn and longrope: original_max_position_embeddings
	RopeGain      float64 `yaml:"rope_gain"`      // yarn and longrope: attention_factor; 0 means the usual one
	RopeShort     string  `yaml:"rope_short"`     // longrope: short_factor, separated by spaces
	RopeLong      string  `yaml:"rope_long"`      // longrope: long_factor, likewise

	// These are for single families. With 0, each is as in Llama.
	Window         int     `yaml:"window"`           // mistral, gemma3 and phi3: tokens that a token sees
	FullEvery      int     `yaml:"full_every"`       // gemma3: every n-th block has no window
	RopeLocalTheta float64 `yaml:"rope_local_theta"` // gemma3: RopeTheta of the blocks with a window
	QueryScalar    int     `yaml:"query_scalar"`     // gemma3: its square root divides the attention scores
	NoRopeEvery    int     `yaml:"no_rope_every"`    // smollm3: every n-th block has no rotary embedding
	RopeShare      float64 `yaml:"rope_share"`       // phi3: the part of a head that is rotated

	EmbeddingScale float64 `yaml:"embedding_scale"` // granite: multiplies the embeddings
	AttentionScale float64 `yaml:"attention_scale"` // granite: multiplies the attention scores
	ResidualScale  float64 `yaml:"residual_scale"`  // granite: multiplies what a block adds
	LogitDivisor   float64 `yaml:"logit_divisor"`   // granite: divides the logits
}

// Vision reports whether the model classifies images.
func (m Model) Vision() bool { return m.traits().Vision }

// Language reports whether the model predicts tokens.
func (m Model) Language() bool { return m.traits().Language }

// Llama reports whether the model belongs to the Llama family, as all language models except GPT-2 do.
func (m Model) Llama() bool { return m.traits().LlamaKeys }

func (m Model) traits() family.Traits { return family.TraitsOf(m.Type) }

// Data describes the training data.
type Data struct {
	Source  string `yaml:"source"`  // "digits", "mnist", "images", "text", "texts", "jsonl", "chat", "tokens" or Custom
	Path    string `yaml:"path"`    // local files or folders, one per line; not part of the run
	Samples int    `yaml:"samples"` // digits: training samples per epoch
	Eval    int    `yaml:"eval"`    // maximum number of held-out samples; 0 means no evaluation
	Seed    uint64 `yaml:"seed"`    // digits: random seed for the generated images
	Width   int    `yaml:"width"`   // tokens: bits per token, 8, 16 or 32

	Columns string `yaml:"columns"`  // chat: "QUESTION,ANSWER", the columns or keys to learn; empty for the usual names
	SkipBad bool   `yaml:"skip_bad"` // chat, jsonl: leave out records that can't be read, instead of failing
}

// SetSource sets Data.Source. If the source changes, the rest of Data is reset to the new source's defaults.
func (r *Run) SetSource(source string) {
	if r.Data.Source != source {
		r.Data = allDefaults().Data
		r.Data.Source = source
		r.clearOff()
	}
}

// SetModel sets Model.Type. If the type changes, the rest of Model is reset to the new type's defaults.
func (r *Run) SetModel(kind string) {
	if r.Model.Type != kind {
		r.Model = allDefaults().Model
		r.Model.Type = kind
		r.clearOff()
	}
}

// WithoutPaths returns r without Model.From, LoRA.From and Data.Path, which are private to this machine.
func (r Run) WithoutPaths() Run {
	r.Model.From, r.LoRA.From, r.Data.Path = "", "", ""
	return r
}

// clearOff zeroes the keys that do not apply to r's model type and data source.
func (r *Run) clearOff() {
	list := fields(r)
	for i := range list {
		if list[i].off {
			list[i].clear()
		}
	}
}

// Train holds the training hyperparameters. The optimizer is AdamW with decoupled weight decay.
type Train struct {
	Steps       int     `yaml:"steps"`        // number of training steps
	Epochs      float64 `yaml:"epochs"`       // if positive, the passes over the data; see Train.CountSteps
	Batch       int     `yaml:"batch"`        // global batch size: samples per step
	Microbatch  int     `yaml:"microbatch"`   // samples that a peer computes at once
	LR          float64 `yaml:"lr"`           // peak learning rate
	MinLR       float64 `yaml:"min_lr"`       // learning rate at the end of a cosine schedule
	Schedule    string  `yaml:"schedule"`     // "cosine" or "constant"
	Warmup      int     `yaml:"warmup"`       // steps over which the learning rate rises to LR
	Beta1       float64 `yaml:"beta1"`        // decay rate for the mean gradient
	Beta2       float64 `yaml:"beta2"`        // decay rate for the mean squared gradient
	Eps         float64 `yaml:"eps"`          // added to the denominator of the update
	WeightDecay float64 `yaml:"weight_decay"` // not applied to norms and biases
	Clip        float64 `yaml:"clip"`         // maximum gradient norm; 0 means no clipping
	Seed        uint64  `yaml:"seed"`         // random seed for the initial parameters and the sample order
	Frozen      string  `yaml:"frozen"`       // name patterns of parameters not to train, separated by spaces
	EvalEvery   int     `yaml:"eval_every"`   // steps between evaluations; 0 means only after the last step
	Keep        string  `yaml:"keep"`         // which step's model is the result: "last" (or empty) or "best"

	// With more than one island, the run trains in rounds; see Run.SetIslands.
	Islands       int     `yaml:"islands"`        // slices of each batch that train separately; 0 means 1
	Inner         int     `yaml:"inner"`          // steps in a round
	OuterLR       float64 `yaml:"outer_lr"`       // multiplies the islands' mean change
	OuterMomentum float64 `yaml:"outer_momentum"` // multiplies the previous round's update
}

// CountSteps replaces Epochs, if it is set, by the Steps that it takes with the given number of samples. That is the
// same run as one that names those steps. A run does this when it has opened its data.
func (t *Train) CountSteps(samples int) {
	if t.Epochs > 0 && t.Batch > 0 {
		steps := math.Round(t.Epochs * float64((samples+t.Batch-1)/t.Batch))
		t.Steps, t.Epochs = int(min(max(1, steps), maxSteps)), 0
		t.Warmup = min(t.Warmup, t.Steps)
	}
}

// Mesh controls how work and state are divided among the peers.
type Mesh struct {
	Strategy   string `yaml:"strategy"`    // "fsdp", "zero2", "zero1", "ddp", "pipeline" or "central"
	Backups    int    `yaml:"backups"`     // extra copies of each shard; with ddp, every peer has a copy
	Wrap       string `yaml:"wrap"`        // size of a unit: "block", "layers:K" or "bytes:N"
	Reshard    string `yaml:"reshard"`     // "auto", "true" or "false": free a unit between forward and backward
	Recompute  string `yaml:"recompute"`   // "auto", "always" or "never": recompute activations in the backward pass
	AuditEvery int    `yaml:"audit_every"` // steps between checks that backups match their owners; 0 means no checks
	Timing     string `yaml:"timing"`      // "lan" or "wan": how soon a silent peer counts as lost
	LostAfter  int    `yaml:"lost_after"`  // seconds to wait when all holders of a shard are gone
	Offload    string `yaml:"offload"`     // "none", or "cpu" to keep a GPU peer's shards in main memory
	Standby    string `yaml:"standby"`     // "auto" (or empty) or "never": whether slow peers stand by without state
	InFlight   int    `yaml:"in_flight"`   // in a pipeline, the most microbatches on their way; 0 means enough
}

// Precision selects the number formats.
type Precision struct {
	Params  string `yaml:"params"`  // how parameters are sent and used: "bf16" or "fp32"
	Reduce  string `yaml:"reduce"`  // how gradients are summed: "fixed32", "fixed16", "fp32" or "bf16"
	Exact   bool   `yaml:"exact"`   // only peers that compute the same bits may join
	Compute string `yaml:"compute"` // how GPUs multiply: "float32" or, if not Exact, "bf16"
	Outer   string `yaml:"outer"`   // how islands are joined: "int4"
}

// Wire controls how data is sent over the network.
type Wire struct {
	Packing string `yaml:"packing"` // lossless compression: "auto", "on" or "off"
}

// Checkpoint controls how often the run's state is saved to disk. Each peer chooses its own folder.
type Checkpoint struct {
	Every int `yaml:"every"` // steps between checkpoints; 0 means none
	Keep  int `yaml:"keep"`  // number of recent checkpoints to keep
}

// Default returns the default run, which trains a vision transformer on generated digits.
func Default() Run {
	r := allDefaults()
	r.clearOff()
	return r
}

// allDefaults returns the default of every key, including keys that do not apply to the default run.
func allDefaults() Run {
	return Run{
		Name: "digits",
		Model: Model{Type: "vit", Image: 28, Patch: 7, Channels: 1, Dim: 64, Depth: 12, Heads: 4, Classes: 10,
			Vocab: 256, Context: 128, NormEps: 1e-5, RopeTheta: 10000, RopeScaling: "none",
			RopeFactor: 8, RopeLowFreq: 1, RopeHighFreq: 4, RopePositions: 8192},
		LoRA: LoRA{Alpha: 2 * defaultRank, Targets: AllLinear, Base: "bf16"},
		Data: Data{Source: "digits", Samples: 60000, Eval: 2000, Seed: 1, Width: 16},
		Train: Train{
			Steps: 450, Batch: 64, Microbatch: 8, LR: 2e-3, Schedule: "cosine", Warmup: 20,
			Beta1: 0.9, Beta2: 0.95, Eps: 1e-8, WeightDecay: 0.05, Clip: 1, Seed: 1, Keep: "last",
			Islands: 1, Inner: 30, OuterLR: 0.9, OuterMomentum: 0.6,
		},
		Mesh: Mesh{Strategy: "fsdp", Backups: 1, Wrap: "block", Reshard: "auto", Recompute: "auto", AuditEvery: 50,
			Timing: "lan", LostAfter: 60, Offload: "none", Standby: "auto"},
		Precision: Precision{Params: "bf16", Reduce: "fixed32", Exact: true, Compute: "float32", Outer: "int4"},
		Wire:      Wire{Packing: "auto"},

		Checkpoint: Checkpoint{Keep: 2},
		Trust:      Trust{Volunteers: NoVolunteers},
	}
}
