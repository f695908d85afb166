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
	NoBias  bool

	Adapter Adapter
	Fused   *Fused // nil unless the layer does the work of several

	weight, bias int // indices into p and dp
}

// Linear declares l's parameters. The weight starts with standard deviation std.
func (ps *Params) Linear(name string, l Linear, std float32) Linear {
	rows, cols := l.Out, l.In
	if l.Conv1D {
		rows, cols = cols, rows
	}
	l.weight = ps.Add(Matrix(name+".weight", rows, cols, std))
	if !l.NoBias {
		l.bias = ps.Add(bias(name+".bias", l.Out))
	}
	return l
}

// Forward writes y (rows, Out) from x (rows, In).
func (l Linear) Forward(c *model.Ctx, p []kernel.Buffer, y, x kernel.Buffer) {
	rows, t := x.Len/l.In, kernel.NT
	if l.Conv1D {
		t = kernel.NN
	}
	c.MatMul(t, y, x, p[l.weight], rows, l.Out, l.In, false)
	if !l.NoBias {
		c.AddRows(y, y, p[l.bias], rows, l.Out, 1)
	}
	if l.Adapter.Rank > 0 {
		l.addAdapter(c, p, y, x)
	}
}

// Backward writes the parameters' gradients, and dx unless it is the zero Buffer. dx may be x, which is read first.
func (l Linear) Backward(c *model.Ctx, p, dp []kernel.Buffer, dx, dy, x kernel.Buffer) {
	l.backward(c, p, dp, dx, dy, x, false)
}

// backward is Backward, but adds to dx if accumulate is set.
func (l Linear) backward(c *model.Ctx, p, dp []kernel.Buffer, dx, dy, x kernel.Buffer, accumulate bool) {
	rows, back := x.Len/l.In, kernel.NN // dy (rows, Out) * W (Out, In)
	if l.Conv1D {
		back = kernel.NT
		c.MatMul(kernel.TN, dp[l.weight], x, dy, l.In, l.Out, rows, false)
	} else {
		c.MatMul(kernel.TN, dp[l.weight], dy, x, l.Out, l.In, rows, false)
	}
	if !l.NoBias {
		c.SumRows(dp[l.bias], dy, rows, l.Out, 1)
	}
	var dlow kernel.Buffer
	if l.Adapter.Rank > 0 {
		dlow = l.adapterGradients(c, p, dp, dy, x)
	}
	if dx.None() {
		return
	}
	c.MatMul(back, dx, dy, p[l.weight], rows, l.In, l.Out, accumulate)
	if l.Adapter.Rank > 0 {
		c.MatMul(kernel.NN, dx, dlow, p[l.Adapter.A], rows, l.In, l.Adapter.Rank, true)
	}
}

// Weight returns the index of the weight in p.
func (l Linear) Weight() int { return l.weight }

// Linears are linear layers with a common input. Their outputs share a buffer, one whole matrix after another.
type Linears []Linear

// width returns the number of outputs per row, over all layers.
func (ls Linears) width() int {
	n := 0
	for _, l := range ls {
		n += l.Out
	}
	return n
}

// part returns layer i's part of y.
func (ls Linears) part(y kernel.Buffer, i int) kernel.Buffer {
	rows := y.Len / ls.width()
	if f := ls[0].Fused; f != nil {
		return y.Slice(rows*f.starts[i], rows*(f.starts[i+1]-f.starts[i]))
	}
	return y.Slice(rows*ls[:i].width(), rows*ls[i].Out)
}

func (ls Linears) forward(c *model.Ctx, p []kernel.Buffer, y, x kernel.Buffer) {
	if f := ls[0].Fused; f != nil {
		whole := c.Out(y.Len)
		defer c.Discard(whole)
		ls[0].Forward(c, p, whole, x)
		f.move(c, y, whole, false)
		return
	}
	for i, l := range ls {
		l.Forward(c, p, ls.part(y, i), x)
	}
}

func (ls Linears) backward(c *model.Ctx, p, dp []kernel.Buffer, dx, dy, x kernel.Buffer) {
	if f := ls[0].Fused; f != nil {
		whole := c.Out(dy.Len)
		defer c.Discard(whole)
		f.move(c, whole, dy, true)
		ls[0].Backward(c, p, dp, dx, whole, x)
		return
	}
	for i, l := range ls {
		l.backward(c, p, dp, dx, ls.part(dy, i), x, i > 0)
	}
}
