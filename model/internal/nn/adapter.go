package nn

import (
	"slices"

	"shoal/kernel"
	"shoal/model"
)

// Adapter is a low-rank update of a linear layer: y += Scale * x A^T B^T, with A (Rank, In) and B (Out, Rank). The zero
// Adapter does nothing.
type Adapter struct {
	Rank  int
	Scale float32
	A, B  int // indices into p and dp
}

// MapLinears returns a copy of the block in which change has been applied to each linear layer.
func (l Block) MapLinears(change func(*Linear)) Block {
	l.Attention.QKV, l.MLP.Up = slices.Clone(l.Attention.QKV), slices.Clone(l.MLP.Up)
	for i := range l.Attention.QKV {
		change(&l.Attention.QKV[i])
	}
	change(&l.Attention.Out)
	for i := range l.MLP.Up {
		change(&l.MLP.Up[i])
	}
	change(&l.MLP.Down)
	return l
}

// narrow returns Scale * x w as (rows, Rank). x has cols columns, and t says how w is stored.
func (a Adapter) narrow(c *model.Ctx, t kernel.Trans, x, w kernel.Buffer, cols int) kernel.Buffer {
	rows := x.Len / cols
	low, scaled := c.Temp(rows*a.Rank), c.Temp(rows*a.Rank)
	c.MatMul(t, low, x, w, rows, a.Rank, cols, false)
	c.MatMul(kernel.NN, scaled, c.Constant([]float32{a.Scale}), low, 1, low.Len, 1, false)
	return scaled
}

// addAdapter adds the adapter's output to y.
func (l Linear) addAdapter(c *model.Ctx, p []kernel.Buffer, y, x kernel.Buffer) {
	a := l.Adapter
	c.MatMul(kernel.NT, y, a.narrow(c, kernel.NT, x, p[a.A], l.In), p[a.B], x.Len/l.In, l.Out, a.Rank, true)
}

// adapterGradients writes the gradients of A and B, and returns the gradient of x A^T.
func (l Linear) adapterGradients(c *model.Ctx, p, dp []kernel.Buffer, dy, x kernel.Buffer) kernel.Buffer {
	a, rows := l.Adapter, x.Len/l.In
	c.MatMul(kernel.TN, dp[a.B], dy, a.narrow(c, kernel.NT, x, p[a.A], l.In), l.Out, a.Rank, rows, false)
	dlow := a.narrow(c, kernel.NN, dy, p[a.B], l.Out)
	c.MatMul(kernel.TN, dp[a.A], dlow, x, a.Rank, l.In, rows, false)
	return dlow
}
