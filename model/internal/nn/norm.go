package nn

import (
	"slices"

	"shoal/kernel"
	"shoal/model"
)

// Norm is a LayerNorm or RMSNorm over rows of Dim values.
type Norm struct {
	Dim int

	rms          bool
	fromOne      bool // the gain is 1 + weight
	eps          float32
	weight, bias int // indices into p and dp
}

// LayerNorm declares a LayerNorm.
func (ps *Params) LayerNorm(name string, dim int, eps float32) Norm {
	return Norm{Dim: dim, eps: eps, weight: ps.Add(gain(name+".weight", dim)), bias: ps.Add(bias(name+".bias", dim))}
}

// RMSNorm declares an RMSNorm.
func (ps *Params) RMSNorm(name string, dim int, eps float32) Norm {
	return Norm{Dim: dim, eps: eps, rms: true, weight: ps.Add(gain(name+".weight", dim))}
}

// RMSNormFromOne declares an RMSNorm that stores its gain minus 1, as Gemma does.
func (ps *Params) RMSNormFromOne(name string, dim int, eps float32) Norm {
	return Norm{Dim: dim, eps: eps, rms: true, fromOne: true, weight: ps.Add(bias(name+".weight", dim))}
}

func (l Norm) gain(c *model.Ctx, p []kernel.Buffer) kernel.Buffer {
	if !l.fromOne {
		return p[l.weight]
	}
	sum := c.Constant(slices.Repeat([]float32{1}, l.Dim))
	c.Add(sum, sum, p[l.weight])
	return sum
}

// Moments hold each row's statistics from a norm's forward pass, for its backward pass.
type Moments struct{ mean, rstd kernel.Buffer }

// Moments returns room for the statistics of some rows.
func (l Norm) Moments(alloc Alloc, rows int) Moments {
	if l.rms {
		return Moments{rstd: alloc(rows)}
	}
	return Moments{alloc(rows), alloc(rows)}
}

// Forward writes y and m.
func (l Norm) Forward(c *model.Ctx, p []kernel.Buffer, y, x kernel.Buffer, m Moments) {
	if l.rms {
		c.RMSNorm(y, m.rstd, x, l.gain(c, p), x.Len/l.Dim, l.Dim, l.eps)
	} else {
		c.LayerNormWithEps(y, m.mean, m.rstd, x, p[l.weight], p[l.bias], x.Len/l.Dim, l.Dim, l.eps)
	}
}

// Backward writes the parameters' gradients. d holds the gradient of y on entry, and the gradient of x on return.
func (l Norm) Backward(c *model.Ctx, p, dp []kernel.Buffer, d, x kernel.Buffer, m Moments) {
	if l.rms {
		c.RMSNormBackward(d, dp[l.weight], d, x, m.rstd, l.gain(c, p), x.Len/l.Dim, l.Dim)
	} else {
		c.LayerNormBackward(d, dp[l.weight], dp[l.bias], d, x, m.mean, m.rstd, p[l.weight], x.Len/l.Dim, l.Dim)
	}
}
