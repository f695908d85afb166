package vit

import (
	"shoal/kernel"
	"shoal/model"
	"shoal/model/internal/nn"
)

// classRow returns the class token of image i in x (B, 1+T, C).
func (c HFConfig) classRow(x kernel.Buffer, i int) kernel.Buffer {
	return x.Slice(i*(1+c.tokens())*c.Dim, c.Dim)
}

// patchRows returns the other tokens of image i.
func (c HFConfig) patchRows(x kernel.Buffer, i int) kernel.Buffer {
	return x.Slice((i*(1+c.tokens())+1)*c.Dim, c.tokens()*c.Dim)
}

// hfEmbed turns patches (B, T, P) into tokens (B, 1+T, C). Each image starts with the class token.
type hfEmbed struct {
	HFConfig
	patches          nn.Linear
	class, positions int // indices into p and dp
}

func (c HFConfig) embed(ps *nn.Params) model.Layer {
	ps.Prefix = "vit.embeddings."
	patches := linear(ps, "patch_embeddings.projection", c.patch(), c.Dim)
	ps.List[0].Shape = []int{c.Dim, c.Channels, c.Patch, c.Patch} // the same values, stored as a convolution's kernel
	return hfEmbed{c, patches, ps.Add(nn.Learned("cls_token", posStd, 1, 1, c.Dim)),
		ps.Add(nn.Learned("position_embeddings", posStd, 1, 1+c.tokens(), c.Dim))}
}

func (l hfEmbed) OutputLen(b model.DeviceBatch, _ int) int { return b.N * (1 + l.tokens()) * l.Dim }

func (l hfEmbed) Forward(c *model.Ctx, p []kernel.Buffer, _ kernel.Buffer) kernel.Buffer {
	t, n := 1+l.tokens(), l.tokens()*l.Dim
	y, projected := c.Out(c.N*t*l.Dim), c.Temp(c.N*n)
	l.patches.Forward(c, p, projected, c.Input)
	for i := range c.N {
		c.Copy(l.classRow(y, i), p[l.class])
		c.Copy(l.patchRows(y, i), projected.Slice(i*n, n))
	}
	c.AddRows(y, y, p[l.positions], c.N*t, l.Dim, t)
	return y
}

func (l hfEmbed) Backward(c *model.Ctx, p, dp []kernel.Buffer, _, dy kernel.Buffer) kernel.Buffer {
	t, n := 1+l.tokens(), l.tokens()*l.Dim
	c.SumRows(dp[l.positions], dy, c.N*t, l.Dim, t)
	dprojected := c.Temp(c.N * n)
	c.Zero(dp[l.class])
	for i := range c.N {
		c.Add(dp[l.class], dp[l.class], l.classRow(dy, i))
		c.Copy(dprojected.Slice(i*n, n), l.patchRows(dy, i))
	}
	l.patches.Backward(c, p, dp, kernel.Buffer{}, dprojected, c.Input)
	return kernel.Buffer{}
}

func (c HFConfig) block(ps *nn.Params) model.Layer {
	square := func(name string) nn.Linear { return linear(ps, "attention."+name, c.Dim, c.Dim) }
	return nn.Block{
		Tokens: 1 + c.tokens(),
		Norm1:  ps.LayerNorm("layernorm_before", c.Dim, float32(c.NormEps)),
		Attention: nn.Attention{Heads: c.Heads, KVHeads: c.Heads, HeadDim: c.Dim / c.Heads,
			QKV: nn.Linears{square("attention.query"), square("attention.key"), square("attention.value")},
			Out: square("output.dense")},
		Norm2: ps.LayerNorm("layernorm_after", c.Dim, float32(c.NormEps)),
		MLP: nn.MLP{Up: nn.Linears{linear(ps, "intermediate.dense", c.Dim, c.Hidden)}, Activation: nn.GELUErf,
			Down: linear(ps, "output.dense", c.Hidden, c.Dim)},
	}
}

// hfHead turns each image's class token into a loss: final norm, linear, cross-entropy.
type hfHead struct {
	HFConfig
	norm       nn.Norm
	classifier nn.Linear
}

func (c HFConfig) head(ps *nn.Params) model.Layer {
	return hfHead{c, ps.LayerNorm("vit.layernorm", c.Dim, float32(c.NormEps)), linear(ps, "classifier", c.Dim, c.Classes)}
}

// state lays out what the backward pass needs for n images.
func (l hfHead) state(alloc nn.Alloc, n int) (m nn.Moments, class, normed, dlogits kernel.Buffer) {
	return l.norm.Moments(alloc, n), alloc(n * l.Dim), alloc(n * l.Dim), alloc(n * l.Classes)
}

func (l hfHead) Forward(c *model.Ctx, p []kernel.Buffer, x kernel.Buffer) kernel.Buffer {
	moments, class, normed, logits := l.state(c.Keep, c.N)
	for i := range c.N {
		c.Copy(class.Slice(i*l.Dim, l.Dim), l.classRow(x, i))
	}
	l.norm.Forward(c, p, normed, class, moments)
	l.classifier.Forward(c, p, logits, normed)
	return classify(c, logits, l.Classes)
}

func (l hfHead) Backward(c *model.Ctx, p, dp []kernel.Buffer, x, _ kernel.Buffer) kernel.Buffer {
	moments, class, normed, dlogits := l.state(nn.Kept(c), c.N)
	dclass := c.Temp(class.Len)
	l.classifier.Backward(c, p, dp, dclass, dlogits, normed)
	l.norm.Backward(c, p, dp, dclass, class, moments)

	dx := c.Out(x.Len)
	c.Zero(dx)
	for i := range c.N {
		c.Copy(l.classRow(dx, i), dclass.Slice(i*l.Dim, l.Dim))
	}
	return dx
}
