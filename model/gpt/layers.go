package gpt

import (
	"shoal/kernel"
	"shoal/model"
	"shoal/model/internal/nn"
)

// embed turns each token into a vector: the token's plus the position's.
type embed struct {
	Config
	wte, wpe int // indices into p and dp
}

func (c Config) embeddings() model.Param { return nn.Embeddings("wte.weight", c.Vocab, c.Dim) }

func (c Config) embed(ps *nn.Params) model.Layer {
	wte := c.embeddings()
	return embed{c, ps.Add(wte), ps.Add(nn.Learned("wpe.weight", wte.Init.A, c.positions(), c.Dim))}
}

func (l embed) Table(int) int { return l.wte }

func (l embed) OutputLen(b model.DeviceBatch, _ int) int { return b.Tokens.Len * l.Dim }

func (l embed) Forward(c *model.Ctx, p []kernel.Buffer, _ kernel.Buffer) kernel.Buffer {
	rows := c.Tokens.Len
	y := c.Out(rows * l.Dim)
	c.Embedding(y, p[l.wte], c.Tokens, rows, l.Dim)
	nn.EachSpan(c, rows, func(s nn.Span) {
		c.AddRows(s.Of(y, l.Dim), s.Of(y, l.Dim), p[l.wpe].Slice(c.Past*l.Dim, s.T*l.Dim), s.B*s.T, l.Dim, s.T)
	})
	return y
}

func (l embed) Backward(c *model.Ctx, _, dp []kernel.Buffer, _, dy kernel.Buffer) kernel.Buffer {
	rows := c.Tokens.Len
	c.EmbeddingBackward(dp[l.wte], dy, c.Tokens, rows, l.Dim)
	c.Zero(dp[l.wpe])
	nn.EachSpan(c, rows, func(s nn.Span) {
		sum, n := dp[l.wpe].Slice(0, s.T*l.Dim), s.T*l.Dim
		for i := range s.B {
			c.Add(sum, sum, s.Of(dy, l.Dim).Slice(i*n, n))
		}
	})
	return kernel.Buffer{}
}

func (c Config) block(ps *nn.Params) model.Layer {
	inner := func(name string, out int) nn.Linears {
		return nn.Linears{ps.Linear(name, nn.Linear{In: c.Dim, Out: out, Conv1D: true}, nn.Xavier(c.Dim, out))}
	}
	residual := func(name string, in int) nn.Linear {
		return ps.Linear(name, nn.Linear{In: in, Out: c.Dim, Conv1D: true}, nn.Residual(in, c.Dim, c.Depth))
	}
	return nn.Block{
		Tokens: c.Context,
		Norm1:  ps.LayerNorm("ln_1", c.Dim, kernel.LayerNormEps),
		Attention: nn.Attention{Heads: c.Heads, KVHeads: c.Heads, HeadDim: c.Dim / c.Heads, Causal: true,
			QKV: inner("attn.c_attn", 3*c.Dim), Out: residual("attn.c_proj", c.Dim)},
		Norm2: ps.LayerNorm("ln_2", c.Dim, kernel.LayerNormEps),
		MLP:   nn.MLP{Up: inner("mlp.c_fc", c.hidden()), Activation: nn.GELU, Down: residual("mlp.c_proj", c.hidden())},
	}
}

// head gives nn.Output the type name and settings that model.Describe has to print for stored runs to match.
type head struct {
	Config
	nn.Output
}

func (c Config) head(ps *nn.Params) model.Layer {
	return head{c, nn.Output{Vocab: c.Vocab, Weight: ps.Add(c.embeddings()),
		Norm: ps.LayerNorm("ln_f", c.Dim, kernel.LayerNormEps)}}
}
