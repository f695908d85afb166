package vit

import (
	"shoal/kernel"
	"shoal/model"
	"shoal/model/internal/nn"
)

// posStd is the standard deviation of the initial position embeddings.
const posStd = 0.02

// linear declares a layer with Xavier initialization. Narrow models need it: the default run on digits reaches 99.6%
// accuracy with it, but only 86% with a standard deviation of 0.02.
func linear(ps *nn.Params, name string, in, out int) nn.Linear {
	return ps.Linear(name, nn.Linear{In: in, Out: out}, nn.Xavier(in, out))
}

// embed turns patches (B, T, P) into tokens (B, T, C): a linear layer, then the position is added.
type embed struct {
	Config
	patches   nn.Linear
	positions int // index into p and dp
}

func (c Config) embed(ps *nn.Params) model.Layer {
	patches := linear(ps, "patch_embed", c.patch(), c.Dim)
	return embed{c, patches, ps.Add(nn.Learned("pos_embed", posStd, c.tokens(), c.Dim))}
}

func (l embed) OutputLen(b model.DeviceBatch, _ int) int { return b.N * l.tokens() * l.Dim }

func (l embed) Forward(c *model.Ctx, p []kernel.Buffer, _ kernel.Buffer) kernel.Buffer {
	rows := c.N * l.tokens()
	y := c.Out(rows * l.Dim)
	l.patches.Forward(c, p, y, c.Input)
	c.AddRows(y, y, p[l.positions], rows, l.Dim, l.tokens())
	return y
}

func (l embed) Backward(c *model.Ctx, p, dp []kernel.Buffer, _, dy kernel.Buffer) kernel.Buffer {
	l.patches.Backward(c, p, dp, kernel.Buffer{}, dy, c.Input)
	c.SumRows(dp[l.positions], dy, c.N*l.tokens(), l.Dim, l.tokens())
	return kernel.Buffer{}
}

func (c Config) block(ps *nn.Params) model.Layer {
	return nn.Block{
		Tokens: c.tokens(),
		Norm1:  ps.LayerNorm("norm1", c.Dim, kernel.LayerNormEps),
		Attention: nn.Attention{Heads: c.Heads, KVHeads: c.Heads, HeadDim: c.Dim / c.Heads,
			QKV: nn.Linears{linear(ps, "attn.qkv", c.Dim, 3*c.Dim)}, Out: linear(ps, "attn.proj", c.Dim, c.Dim)},
		Norm2: ps.LayerNorm("norm2", c.Dim, kernel.LayerNormEps),
		MLP: nn.MLP{Up: nn.Linears{linear(ps, "mlp.fc1", c.Dim, c.hidden())}, Activation: nn.GELU,
			Down: linear(ps, "mlp.fc2", c.hidden(), c.Dim)},
	}
}

// head turns tokens (B, T, C) into one loss per image: final norm, mean over the tokens, linear, cross-entropy.
type head struct {
	Config
	norm       nn.Norm
	classifier nn.Linear
}

func (c Config) head(ps *nn.Params) model.Layer {
	return head{c, ps.LayerNorm("norm", c.Dim, kernel.LayerNormEps), linear(ps, "head", c.Dim, c.Classes)}
}

// state lays out what the backward pass needs for n images.
func (l head) state(alloc nn.Alloc, n int) (m nn.Moments, pooled, dlogits kernel.Buffer) {
	return l.norm.Moments(alloc, n*l.tokens()), alloc(n * l.Dim), alloc(n * l.Classes)
}

func (l head) Forward(c *model.Ctx, p []kernel.Buffer, x kernel.Buffer) kernel.Buffer {
	moments, pooled, logits := l.state(c.Keep, c.N)
	normed := c.Temp(x.Len)
	l.norm.Forward(c, p, normed, x, moments)
	c.MeanRows(pooled, normed, c.N, l.tokens(), l.Dim)
	l.classifier.Forward(c, p, logits, pooled)
	return classify(c, logits, l.Classes)
}

func (l head) Backward(c *model.Ctx, p, dp []kernel.Buffer, x, _ kernel.Buffer) kernel.Buffer {
	moments, pooled, dlogits := l.state(nn.Kept(c), c.N)
	dpooled := c.Temp(pooled.Len)
	l.classifier.Backward(c, p, dp, dpooled, dlogits, pooled)

	dx := c.Out(x.Len)
	c.MeanRowsBackward(dx, dpooled, c.N, l.tokens(), l.Dim)
	l.norm.Backward(c, p, dp, dx, x, moments)
	return dx
}

// classify records the predictions, returns the losses, and replaces the logits with their gradient.
func classify(c *model.Ctx, logits kernel.Buffer, classes int) kernel.Buffer {
	c.Predict(logits, c.N, classes)
	losses := c.Out(c.N)
	c.CrossEntropy(losses, logits, logits, c.Labels, c.N, classes)
	return losses
}
