package llama

import (
	"cmp"
	"math"

	"shoal/kernel"
	"shoal/model"
	"shoal/model/internal/nn"
)

// embed turns each token into a vector.
type embed struct {
	Config
	table int // index into p and dp
}

const embeddings = "model.embed_tokens.weight"

func (c Config) embed(ps *nn.Params) model.Layer {
	return embed{c, ps.Add(nn.Embeddings(embeddings, c.Vocab, c.Dim))}
}

func (l embed) Table(int) int { return l.table }

func (l embed) OutputLen(b model.DeviceBatch, _ int) int { return b.Tokens.Len * l.Dim }

func (l embed) Forward(c *model.Ctx, p []kernel.Buffer, _ kernel.Buffer) kernel.Buffer {
	y := c.Out(c.Tokens.Len * l.Dim)
	c.Embedding(y, p[l.table], c.Tokens, c.Tokens.Len, l.Dim)
	if l.EmbeddingScale != 0 {
		c.Scale(y, y, float32(l.EmbeddingScale))
	}
	return y
}

func (l embed) Backward(c *model.Ctx, _, dp []kernel.Buffer, _, dy kernel.Buffer) kernel.Buffer {
	if l.EmbeddingScale != 0 {
		scaled := c.Temp(dy.Len)
		c.Scale(scaled, dy, float32(l.EmbeddingScale))
		dy = scaled
	}
	c.EmbeddingBackward(dp[l.table], dy, c.Tokens, c.Tokens.Len, l.Dim)
	return kernel.Buffer{}
}

// blocks returns the function that declares each block.
func (c Config) blocks() func(*nn.Params) model.Layer {
	global, n := c.rotary(c.RopeTheta, c.RopeScaling), 0
	local := global
	if c.LocalTheta != 0 {
		local = c.rotary(c.LocalTheta, RopeScaling{})
	}
	return func(ps *nn.Params) model.Layer {
		n++
		window, rotary := c.Window, local
		if c.FullEvery > 0 && n%c.FullEvery == 0 {
			window, rotary = 0, global
		}
		if c.NoRopeEvery > 0 && n%c.NoRopeEvery == 0 {
			rotary = nil
		}
		exit := nn.Exit{Scale: float32(c.ResidualScale)}
		b := nn.Block{Tokens: c.Context, Exit1: exit, Exit2: exit,
			Norm1:     c.norm(ps, "input_layernorm", c.Dim),
			Attention: c.attention(ps, rotary, window),
			Norm2:     c.norm(ps, "post_attention_layernorm", c.Dim),
			MLP:       c.mlp(ps),
		}
		if c.Gemma {
			b.Exit1.Norm, b.Norm2 = b.Norm2, c.norm(ps, "pre_feedforward_layernorm", c.Dim)
			b.Exit2.Norm = c.norm(ps, "post_feedforward_layernorm", c.Dim)
		}
		return b
	}
}

func (c Config) attention(ps *nn.Params, rotary *nn.Rotary, window int) nn.Attention {
	a := nn.Attention{Heads: c.Heads, KVHeads: c.KVHeads, HeadDim: c.HeadDim, Causal: true, Window: window, Rotary: rotary,
		QueryScale: float32(c.AttentionScale * math.Sqrt(float64(c.HeadDim)))}
	q, kv := c.Heads*c.HeadDim, c.KVHeads*c.HeadDim
	if c.Fused {
		a.QKV = nn.Linears{c.inner(ps, "self_attn.qkv_proj", q+2*kv, false)}
		a.QKV[0].Fused = nn.NewFused(c.pairUp, q, kv, kv)
	} else {
		a.QKV = nn.Linears{c.inner(ps, "self_attn.q_proj", q, c.QKVBias), c.inner(ps, "self_attn.k_proj", kv, c.QKVBias),
			c.inner(ps, "self_attn.v_proj", kv, c.QKVBias)}
	}
	if c.QKNorm {
		a.QKNorms = []nn.Norm{c.norm(ps, "self_attn.q_norm", c.HeadDim), c.norm(ps, "self_attn.k_norm", c.HeadDim)}
	}
	a.Out = c.residual(ps, "self_attn.o_proj", q)
	return a
}

// pairUp returns the column of the fused q, k and v that attention takes for column i. A head rotates its first RopeDim
// values, the first half with the second. RoPE pairs the halves of the whole head, so half of the other values move in
// between. The scores stay the same, because q and k are reordered alike.
func (c Config) pairUp(i int) int {
	rotated, half, at := cmp.Or(c.RopeDim, c.HeadDim)/2, c.HeadDim/2, i%c.HeadDim
	switch {
	case i >= (c.Heads+c.KVHeads)*c.HeadDim, at < rotated, at >= half+rotated:
		return i
	case at < half:
		return i + rotated
	}
	return i - half + rotated
}

func (c Config) mlp(ps *nn.Params) nn.MLP {
	l := nn.MLP{Activation: nn.SwiGLU}
	if c.Gemma {
		l.Activation = nn.GeGLU
	}
	if c.Fused {
		l.Up = nn.Linears{c.inner(ps, "mlp.gate_up_proj", 2*c.Hidden, false)}
		l.Up[0].Fused = nn.NewFused(nil, c.Hidden, c.Hidden)
	} else {
		l.Up = nn.Linears{c.inner(ps, "mlp.gate_proj", c.Hidden, false), c.inner(ps, "mlp.up_proj", c.Hidden, false)}
	}
	l.Down = c.residual(ps, "mlp.down_proj", c.Hidden)
	return l
}

// inner declares a layer that reads from the residual stream.
func (c Config) inner(ps *nn.Params, name string, out int, bias bool) nn.Linear {
	return ps.Linear(name, nn.Linear{In: c.Dim, Out: out, NoBias: !bias}, nn.Xavier(c.Dim, out))
}

// residual declares a layer that adds to the residual stream.
func (c Config) residual(ps *nn.Params, name string, in int) nn.Linear {
	return ps.Linear(name, nn.Linear{In: in, Out: c.Dim, NoBias: true}, nn.Residual(in, c.Dim, c.Depth))
}

func (c Config) norm(ps *nn.Params, name string, dim int) nn.Norm {
	if c.Gemma {
		return ps.RMSNormFromOne(name, dim, float32(c.NormEps))
	}
	return ps.RMSNorm(name, dim, float32(c.NormEps))
}

func (c Config) head(ps *nn.Params) model.Layer {
	name := embeddings
	if c.Untied {
		name = "lm_head.weight"
	}
	return nn.Output{Vocab: c.Vocab, Weight: ps.Add(nn.Embeddings(name, c.Vocab, c.Dim)),
		Norm: c.norm(ps, "model.norm", c.Dim), Scale: float32(c.LogitScale)}
}
