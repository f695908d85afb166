package nn

import (
	"shoal/kernel"
	"shoal/model"
)

// HiddenRatio is the default width of an MLP, divided by the width of a token.
const HiddenRatio = 4

// Activation is the nonlinear function of an MLP.
type Activation uint8

const (
	GELU    Activation = iota // approximated with tanh
	GELUErf                   // exact
	SwiGLU                    // silu(gate) * up
	GeGLU                     // gelu(gate) * up
)

// MLP computes Down(Activation(Up(x))).
type MLP struct {
	Up         Linears // one output, or gate and up
	Activation Activation
	Down       Linear
}

// activate writes y from x, the output of Up.
func (l MLP) activate(c *model.Ctx, y, x kernel.Buffer) {
	switch l.Activation {
	case GELU:
		c.GELU(y, x)
	case GELUErf:
		c.GELUErf(y, x)
	case SwiGLU:
		c.SwiGLU(y, l.Up.part(x, 0), l.Up.part(x, 1))
	case GeGLU:
		c.GELU(y, l.Up.part(x, 0))
		c.Mul(y, y, l.Up.part(x, 1))
	}
}

// activateBackward fills d with the gradient of x. On entry, the first elements of d hold the gradient of y.
func (l MLP) activateBackward(c *model.Ctx, d, x kernel.Buffer) {
	switch dy := l.Up.part(d, 0); l.Activation {
	case GELU:
		c.GELUBackward(d, x, dy)
	case GELUErf:
		c.GELUErfBackward(d, x, dy)
	case SwiGLU:
		c.SwiGLUBackward(dy, l.Up.part(d, 1), l.Up.part(x, 0), l.Up.part(x, 1), dy)
	case GeGLU:
		gate, dup := l.Up.part(x, 0), l.Up.part(d, 1)
		c.GELU(dup, gate)
		c.Mul(dup, dup, dy)
		c.Mul(dy, dy, l.Up.part(x, 1))
		c.GELUBackward(dy, gate, dy)
	}
}
