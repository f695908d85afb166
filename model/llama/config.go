package llama

import (
	"cmp"
	"errors"
	"fmt"

	"shoal/model/internal/nn"
)

// Config is the shape of a model. The first five fields must be given. For the others, zero means the default.
type Config struct {
	Vocab   int // size of the vocabulary; at most 2^22
	Context int // tokens per sample; at most 65536
	Dim     int // width of a token's vector; at most 65536
	Depth   int // blocks; at most 1024
	Heads   int // query heads per block

	KVHeads   int // key and value heads per block, a divisor of Heads; default Heads
	HeadDim   int // width of a head, an even number; default Dim/Heads
	Hidden    int // width of the MLP; default 4*Dim
	Positions int // length of the longest text that the model can generate; from Context (the default) to 2^24

	NormEps     float64 // added to the mean square in every norm; default 1e-6
	RopeTheta   float64 // base of the rotary frequencies; default 10000
	RopeScaling RopeScaling

	Untied  bool // the head has a matrix of its own instead of sharing the embeddings
	QKVBias bool // queries, keys and values have biases, as in Qwen2
	QKNorm  bool // each head's queries and keys are normalized, as in Qwen3

	Variant
}

// Variant holds what sets Llama's more distant relatives apart. The zero value of each field is Llama's.
type Variant struct {
	Window     int     // tokens that a token sees, itself included; default all
	FullEvery  int     // every n-th block has no window, as in Gemma 3
	LocalTheta float64 // if set, the other blocks have this RopeTheta, and no RopeScaling

	NoRopeEvery int // every n-th block has no rotary embedding, as in SmolLM3

	Fused   bool // q, k and v are one matrix, and so are gate and up, as in Phi-3
	RopeDim int  // with Fused: how many of a head's values are rotated, an even number; default all

	// Gemma adds a norm after the attention and after the MLP. All norms store their gain minus 1, and the MLP gates
	// with GELU.
	Gemma bool

	// These multiply the embeddings, the attention scores (default 1/sqrt(HeadDim)), what each half of a block adds,
	// and the logits.
	EmbeddingScale, AttentionScale, ResidualScale, LogitScale float64
}

func (c Config) checkVariant() error {
	if c.RopeDim != 0 && (!c.Fused || c.RopeDim%2 != 0) {
		return fmt.Errorf("a head would rotate %d values: must be even, and needs fused matrices", c.RopeDim)
	}
	if c.Fused && (c.QKNorm || c.QKVBias) {
		return errors.New("fused matrices can't be combined with qk_norm or qkv_bias")
	}
	return cmp.Or(
		nn.InRange("window", c.Window, 0, 1<<24),
		nn.InRange("full_every", c.FullEvery, 0, 1<<24),
		nn.InRange("no_rope_every", c.NoRopeEvery, 0, 1<<24),
		nn.InRange("rope_dim", c.RopeDim, 0, c.HeadDim),
		nn.InRange("local_theta", cmp.Or(c.LocalTheta, 1), 1, 1e30),
		nn.InRange("embedding_scale", c.EmbeddingScale, 0, 1e9),
		nn.InRange("attention_scale", c.AttentionScale, 0, 1e9),
		nn.InRange("residual_scale", c.ResidualScale, 0, 1e9),
		nn.InRange("logit_scale", c.LogitScale, 0, 1e9),
		c.RopeScaling.fits(cmp.Or(c.RopeDim, c.HeadDim)/2, c.Context),
	)
}

func (c Config) withDefaults() Config {
	c.KVHeads = cmp.Or(c.KVHeads, c.Heads)
	if c.Heads > 0 && c.Dim%c.Heads == 0 {
		c.HeadDim = cmp.Or(c.HeadDim, c.Dim/c.Heads)
	}
	c.Hidden = cmp.Or(c.Hidden, nn.HiddenRatio*c.Dim)
	c.Positions = cmp.Or(c.Positions, c.Context)
	c.NormEps = cmp.Or(c.NormEps, 1e-6)
	c.RopeTheta = cmp.Or(c.RopeTheta, 10000)
	return c
}

// validate returns an error that names the first invalid setting and its allowed values.
func (c Config) validate() error {
	if err := cmp.Or(
		nn.InRange("vocab", c.Vocab, 1, 1<<22),
		nn.InRange("context", c.Context, 1, 1<<16),
		nn.InRange("dim", c.Dim, 1, 1<<16),
		nn.InRange("depth", c.Depth, 1, 1<<10),
		nn.InRange("heads", c.Heads, 1, 1<<16),
		nn.InRange("kv_heads", c.KVHeads, 1, c.Heads),
		nn.InRange("hidden", c.Hidden, 1, 1<<20),
		nn.InRange("positions", c.Positions, c.Context, 1<<24),
		nn.InRange("norm_eps", c.NormEps, 1e-30, 1),
		nn.InRange("rope_theta", c.RopeTheta, 1, 1e30),
		c.RopeScaling.validate(),
	); err != nil {
		return err
	}
	return cmp.Or(c.checkHeads(), c.checkSize(), c.checkVariant())
}

func (c Config) checkHeads() error {
	switch {
	case c.HeadDim == 0:
		return nn.Divides("heads", c.Heads, "dim", c.Dim)
	case c.HeadDim%2 != 0:
		return fmt.Errorf("head_dim (by default dim / heads) is %d: must be even", c.HeadDim)
	}
	return cmp.Or(nn.InRange("head_dim", c.HeadDim, 2, 1<<16), nn.Divides("kv_heads", c.KVHeads, "heads", c.Heads))
}

// checkSize leaves the root unit to model.Validate, because with LoRA that unit is empty.
func (c Config) checkSize() error {
	dim, hidden := int64(c.Dim), int64(c.Hidden)
	q, kv := int64(c.Heads)*int64(c.HeadDim), int64(c.KVHeads)*int64(c.HeadDim)
	return cmp.Or(
		nn.Fits("dim and vocab give an embedding of %d parameters", dim*int64(c.Vocab)),
		nn.Fits("dim, heads and hidden give a block with %d weights", dim*(2*q+2*kv+3*hidden+2)),
		nn.Fits("context, heads and hidden give %d activations in a block for one sample",
			int64(c.Context)*max(2*hidden, q+2*kv+max(q, dim))),
	)
}

// String lists the settings that affect training, for model.Describe.
func (c Config) String() string {
	variant := ""
	if c.Variant != (Variant{}) {
		variant = fmt.Sprintf(" %+v", c.Variant)
	}
	return fmt.Sprintf("vocab %d context %d dim %d depth %d heads %d kv_heads %d head_dim %d hidden %d "+
		"norm_eps %v rope_theta %v rope_scaling %v untied %v qkv_bias %v qk_norm %v",
		c.Vocab, c.Context, c.Dim, c.Depth, c.Heads, c.KVHeads, c.HeadDim, c.Hidden,
		c.NormEps, c.RopeTheta, c.RopeScaling, c.Untied, c.QKVBias, c.QKNorm) + variant
}
