package nn

import (
	"cmp"

	"shoal/kernel"
	"shoal/model"
)

// Exit is what happens to the output of half a block before it is added to the residual stream. The zero Exit does
// nothing.
type Exit struct {
	Norm  Norm    // as in Gemma; optional
	Scale float32 // as in Granite; 0 for none
}

// exitState is what an Exit with a Norm keeps for its backward pass.
type exitState struct {
	x       kernel.Buffer
	moments Moments
}

func (l Exit) normed() bool { return l.Norm.Dim > 0 }

func (l Exit) state(alloc Alloc, rows int) exitState {
	if !l.normed() {
		return exitState{}
	}
	return exitState{alloc(rows * l.Norm.Dim), l.Norm.Moments(alloc, rows)}
}

// input returns where the Exit's input belongs, if its output is to be in y.
func (s exitState) input(y kernel.Buffer) kernel.Buffer { return cmp.Or(s.x, y) }

func (l Exit) forward(c *model.Ctx, p []kernel.Buffer, y kernel.Buffer, s exitState) {
	if l.normed() {
		l.Norm.Forward(c, p, y, s.x, s.moments)
	}
	scale(c, y, l.Scale)
}

// backward returns the gradient of the input, and leaves dy as it is.
func (l Exit) backward(c *model.Ctx, p, dp []kernel.Buffer, dy kernel.Buffer, s exitState) kernel.Buffer {
	if l == (Exit{}) {
		return dy
	}
	d := c.Temp(dy.Len)
	c.Scale(d, dy, cmp.Or(l.Scale, 1))
	if l.normed() {
		l.Norm.Backward(c, p, dp, d, s.x, s.moments)
	}
	return d
}

// scale multiplies x in place, unless by is 0.
func scale(c *model.Ctx, x kernel.Buffer, by float32) {
	if by != 0 {
		c.Scale(x, x, by)
	}
}
