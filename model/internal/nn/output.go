package nn

import (
	"shoal/kernel"
	"shoal/model"
)

// Output is the last stage of a language model: the final norm, then the Head. It keeps no activations.
type Output struct {
	Vocab  int
	Weight int // index of the head's matrix in p and dp
	Norm   Norm
	Scale  float32 // if not 0, it multiplies the logits
}

var _ model.FusedLayer = Output{}

func (l Output) head() Head { return Head{Vocab: l.Vocab, Dim: l.Norm.Dim} }

// Table implements model.TableLayer. Slices need the logits of all tokens at once, and with more than Dim tokens those
// are larger than the whole gradient.
func (l Output) Table(tokens int) int {
	if tokens > l.Norm.Dim {
		return -1
	}
	return l.Weight
}

func (l Output) normalize(c *model.Ctx, p []kernel.Buffer, x kernel.Buffer) (kernel.Buffer, Moments) {
	h, m := c.Temp(x.Len), l.Norm.Moments(c.Temp, x.Len/l.Norm.Dim)
	l.Norm.Forward(c, p, h, x, m)
	scale(c, h, l.Scale)
	return h, m
}

// Logits implements the method of model.LanguageModel.
func (l Output) Logits(c *model.Ctx, p []kernel.Buffer, x kernel.Buffer) kernel.Buffer {
	h, _ := l.normalize(c, p, x)
	y := c.Out(x.Len / l.Norm.Dim * l.Vocab)
	l.head().Logits(c, y, p[l.Weight], h)
	return y
}

// Forward implements model.Layer.
func (l Output) Forward(c *model.Ctx, p []kernel.Buffer, x kernel.Buffer) kernel.Buffer {
	h, _ := l.normalize(c, p, x)
	return l.head().Losses(c, p[l.Weight], h)
}

// Backward implements model.Layer.
func (l Output) Backward(c *model.Ctx, p, dp []kernel.Buffer, x, _ kernel.Buffer) kernel.Buffer {
	losses, dx := l.ForwardBackward(c, p, dp, x)
	c.Discard(losses)
	return dx
}

// ForwardBackward implements model.FusedLayer.
func (l Output) ForwardBackward(c *model.Ctx, p, dp []kernel.Buffer, x kernel.Buffer) (losses, dx kernel.Buffer) {
	h, m := l.normalize(c, p, x)
	losses, dx = l.head().Gradients(c, dp[l.Weight], p[l.Weight], h)
	scale(c, dx, l.Scale)
	l.Norm.Backward(c, p, dp, dx, x, m)
	return losses, dx
}
