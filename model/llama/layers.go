package llama

import (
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
	return y
}

func (l embed) Backward(c *model.Ctx, _, dp []kernel.Buffer, _, dy kernel.Buffer) kernel.Buffer {
	c.EmbeddingBackward(dp[l.table], dy, c.Tokens, c.Tokens.Len, l.Dim)
	return kernel.Buffer{}
}

// blocks returns the function that declares each block.
func (c Config) blocks() func(*nn.Params) model.Layer {
	rotary := c.rotary()
	return func(ps *nn.Params) model.Layer {
		return nn.Block{
			Tokens:    c.Context,
			Norm1:     c.norm(ps, "input_layernorm", c.Dim),
			Attention: c.attention(ps, rotary),
			Norm2:     c.norm(ps, "post_attention_layernorm", c.Dim),
			MLP:       c.mlp(ps),
		}
	}
}

func (c Config) attention(ps *nn.Params, rotary *nn.Rotary) nn.Attention {
	a := nn.Attention{Heads: c.Heads, KVHeads: c.KVHeads, HeadDim: c.HeadDim, Causal: true, Rotary: rotary}
	a.QKV = nn.Linears{
		c.inner(ps, "self_attn.q_proj", c.Heads*c.HeadDim, c.QKVBias),
		c.inner(ps, "self_attn.k_proj", c.KVHeads*c.HeadDim, c.QKVBias),
		c.inner(ps, "self_attn.v_proj", c.KVHeads*c.HeadDim, c.QKVBias),
	}
	if c.QKNorm {
		a.QKNorms = []nn.Norm{c.norm(ps, "self_attn.q_norm", c.HeadDim), c.norm(ps, "self_attn.k_norm", c.HeadDim)}
	}
	a.Out = c.residual(ps, "self_attn.o_proj", c.Heads*c.HeadDim)
	return a
}

func (c Config) mlp(ps *nn.Params) nn.MLP {
	gate, up := c.inner(ps, "mlp.gate_proj", c.Hidden, false), c.inner(ps, "mlp.up_proj", c.Hidden, false)
	return nn.MLP{Up: nn.Linears{gate, up}, Activation: nn.SwiGLU, Down: c.residual(ps, "mlp.down_proj", c.Hidden)}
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
	return ps.RMSNorm(name, dim, float32(c.NormEps))
}

func (c Config) head(ps *nn.Params) model.Layer {
	name := embeddings
	if c.Untied {
		name = "lm_head.weight"
	}
	return nn.Output{Vocab: c.Vocab, Weight: ps.Add(nn.Embeddings(name, c.Vocab, c.Dim)),
		Norm: c.norm(ps, "model.norm", c.Dim)}
}
