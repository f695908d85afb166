package nn

import (
	"fmt"

	"shoal/kernel"
	"shoal/model"
)

// Block is one pre-norm transformer block:
//
//	x += Exit1(Attention(Norm1(x)))
//	x += Exit2(MLP(Norm2(x)))
//
// It keeps the expensive activations (matrix products, attention). Unless Ctx.KeepAll is set, the backward pass
// recomputes the two norms and the MLP's activation function.
type Block struct {
	Tokens    int // in a full sample
	Norm1     Norm
	Attention Attention
	Norm2     Norm
	MLP       MLP

	Exit1, Exit2 Exit
}

var _ model.Layer = Block{}

// String lists settings for model.Describe, so it must not change. A model's first stage lists any others.
func (l Block) String() string {
	return fmt.Sprintf("tokens %d dim %d heads %d causal %v conv1d %v",
		l.Tokens, l.Norm1.Dim, l.Attention.Heads, l.Attention.Causal, l.MLP.Down.Conv1D)
}

// blockState is what a block keeps for its backward pass.
type blockState struct {
	rows      int
	moments1  Moments
	attention attentionState
	mid       kernel.Buffer // the input of Norm2
	moments2  Moments
	up        kernel.Buffer // the output of MLP.Up

	exit1, exit2 exitState

	normed1, normed2, activated kernel.Buffer // kept only with Ctx.KeepAll
}

func (l Block) state(c *model.Ctx, alloc Alloc, x kernel.Buffer) blockState {
	rows := x.Len / l.Norm1.Dim
	s := blockState{rows: rows, moments1: l.Norm1.Moments(alloc, rows), attention: l.Attention.state(alloc, rows),
		mid: alloc(x.Len), moments2: l.Norm2.Moments(alloc, rows), up: alloc(rows * l.MLP.Up.width())}
	s.exit1, s.exit2 = l.Exit1.state(alloc, rows), l.Exit2.state(alloc, rows)
	if c.KeepAll {
		s.normed1, s.normed2, s.activated = alloc(x.Len), alloc(x.Len), alloc(rows*l.MLP.Down.In)
	}
	return s
}

// OutputLen implements model.SizedLayer.
func (l Block) OutputLen(_ model.DeviceBatch, n int) int { return n }

// Forward implements model.Layer.
func (l Block) Forward(c *model.Ctx, p []kernel.Buffer, x kernel.Buffer) kernel.Buffer {
	s := l.state(c, c.Keep, x)
	if !c.KeepAll {
		hidden := s.rows * l.MLP.Down.In
		work := c.Temp(max(hidden, x.Len))
		s.normed1, s.normed2, s.activated = work.Slice(0, x.Len), work.Slice(0, x.Len), work.Slice(0, hidden)
	}

	l.Norm1.Forward(c, p, s.normed1, x, s.moments1)
	l.Attention.forward(c, p, s.exit1.input(s.mid), s.normed1, &s.attention)
	l.Exit1.forward(c, p, s.mid, s.exit1)
	c.Add(s.mid, s.mid, x)

	l.Norm2.Forward(c, p, s.normed2, s.mid, s.moments2)
	l.MLP.Up.forward(c, p, s.up, s.normed2)
	if c.Again && !c.KeepAll && !l.Exit2.normed() {
		return kernel.Buffer{}
	}
	l.MLP.activate(c, s.activated, s.up)
	y := c.Out(x.Len)
	l.MLP.Down.Forward(c, p, s.exit2.input(y), s.activated)
	l.Exit2.forward(c, p, y, s.exit2)
	c.Add(y, y, s.mid)
	return y
}

// Backward implements model.Layer.
func (l Block) Backward(c *model.Ctx, p, dp []kernel.Buffer, x, dy kernel.Buffer) kernel.Buffer {
	s := l.state(c, Kept(c), x)
	dx := c.Out(x.Len)
	work := c.Temp(max(s.up.Len, s.attention.qkv.Len+max(s.attention.mixed.Len, x.Len)))
	if !c.KeepAll {
		s.activated = work.Slice(0, s.rows*l.MLP.Down.In)
		s.normed1 = c.Temp(x.Len)
		s.normed2 = s.normed1
	}
	l.mlpBackward(c, p, dp, dx, dy, work, &s)
	l.attentionBackward(c, p, dp, dx, x, work, &s)
	return dx
}

// mlpBackward is the backward pass of the block's second half. It writes dmid, the gradient of s.mid.
func (l Block) mlpBackward(c *model.Ctx, p, dp []kernel.Buffer, dmid, dy, work kernel.Buffer, s *blockState) {
	dup := work.Slice(0, s.up.Len)
	if !c.KeepAll {
		l.MLP.activate(c, s.activated, s.up)
	}
	l.MLP.Down.Backward(c, p, dp, work.Slice(0, s.activated.Len), l.Exit2.backward(c, p, dp, dy, s.exit2), s.activated)
	l.MLP.activateBackward(c, dup, s.up)
	if !c.KeepAll {
		l.Norm2.Forward(c, p, s.normed2, s.mid, s.moments2)
	}
	l.MLP.Up.backward(c, p, dp, dmid, dup, s.normed2)
	l.Norm2.Backward(c, p, dp, dmid, s.mid, s.moments2)
	c.Add(dmid, dmid, dy)
}

// attentionBackward turns d from the gradient of s.mid into that of x.
func (l Block) attentionBackward(c *model.Ctx, p, dp []kernel.Buffer, d, x, work kernel.Buffer, s *blockState) {
	a := &s.attention
	dqkv := work.Slice(0, a.qkv.Len)
	dmixed, dnormed := work.Slice(dqkv.Len, a.mixed.Len), work.Slice(dqkv.Len, x.Len) // never needed together

	l.Attention.Out.Backward(c, p, dp, dmixed, l.Exit1.backward(c, p, dp, d, s.exit1), a.mixed)
	l.Attention.mixBackward(c, p, dp, dqkv, dmixed, a)
	if !c.KeepAll {
		l.Norm1.Forward(c, p, s.normed1, x, s.moments1)
	}
	l.Attention.QKV.backward(c, p, dp, dnormed, dqkv, s.normed1)
	l.Norm1.Backward(c, p, dp, dnormed, x, s.moments1)
	c.Add(d, d, dnormed)
}
