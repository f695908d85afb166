package nn

import (
	"shoal/kernel"
	"shoal/model"
)

// Linear computes y = x W + b, from In to Out values per row. Its weight is stored as (Out, In), like PyTorch's
// nn.Linear, or as (In, Out), like GPT-2, if Conv1D is set.
type Linear struct {
	In, Out int
	Conv1D  bool
}

// Forward writes y (rows, Out) from x (rows, In).
func (l Linear) Forward(c *model.Ctx, y, x, w, b kernel.Buffer, rows int) {
	if l.Conv1D {
		c.MatMul(kernel.NN, y, x, w, rows, l.Out, l.In, false)
	} else {
		c.MatMul(kernel.NT, y, x, w, rows, l.Out, l.In, false)
	}
	c.AddRows(y, y, b, rows, l.Out, 1)
}

// Backward writes dw, db (Out), and dx (rows, In) unless it is the zero Buffer. dx may alias x, which is read first.
func (l Linear) Backward(c *model.Ctx, dx, dw, db, dy, x, w kernel.Buffer, rows int) {
	back := kernel.NN // dy (rows, Out) * W (Out, In)
	if l.Conv1D {
		back = kernel.NT
		c.MatMul(kernel.TN, dw, x, dy, l.In, l.Out, rows, false)
	} else {
		c.MatMul(kernel.TN, dw, dy, x, l.Out, l.In, rows, false)
	}
	c.SumRows(db, dy, rows, l.Out, 1)
	if !dx.None() {
		c.MatMul(back, dx, dy, w, rows, l.In, l.Out, false)
	}
}
