package nn

import (
	"shoal/kernel"
	"shoal/model"
)

// Attention computes Out(attention(QKV(x))). A token sees only its own sample.
type Attention struct {
	Heads, KVHeads, HeadDim int
	Causal                  bool    // a token sees only itself and those before it
	Window                  int     // if not 0, it sees only this many
	QueryScale              float32 // if not 0, it multiplies the scores, on top of 1/sqrt(HeadDim)

	// QKV is three separate layers, a Fused one, or one joint layer whose output rows hold q, k and v. A joint layer
	// requires KVHeads = Heads, and can't be combined with QKNorms or Rotary.
	QKV     Linears
	QKNorms []Norm // none, or one for the heads of q and one for those of k
	Rotary  *Rotary
	Out     Linear
}

func (l Attention) joint() bool  { return len(l.QKV) == 1 && l.QKV[0].Fused == nil }
func (l Attention) qWidth() int  { return l.Heads * l.HeadDim }
func (l Attention) kvWidth() int { return l.KVHeads * l.HeadDim }

func (l Attention) jointShape(s Span) kernel.AttentionShape {
	return kernel.AttentionShape{B: s.B, T: s.T, H: l.Heads, D: l.HeadDim, Causal: l.Causal}
}

func (l Attention) shape(s Span, past int) kernel.GroupedShape {
	return kernel.GroupedShape{B: s.B, T: s.T, Past: past, H: l.Heads, KV: l.KVHeads, D: l.HeadDim, Causal: l.Causal,
		Window: l.Window}
}

// attentionState is what attention keeps for its backward pass.
type attentionState struct {
	rows    int
	qkv     kernel.Buffer    // the output of QKV
	normed  [2]kernel.Buffer // the outputs of QKNorms
	moments [2]Moments
	stats   kernel.Buffer // (rows*Heads, 2)
	mixed   kernel.Buffer // the input of Out
}

func (l Attention) state(alloc Alloc, rows int) attentionState {
	a := attentionState{rows: rows, qkv: alloc(rows * l.QKV.width()), stats: alloc(rows * l.Heads * 2),
		mixed: alloc(rows * l.qWidth())}
	for i, norm := range l.QKNorms {
		n := rows * l.QKV[i].Out
		a.normed[i], a.moments[i] = alloc(n), norm.Moments(alloc, n/l.HeadDim)
	}
	return a
}

// split returns the outputs of a QKV that is not joint.
func (l Attention) split(qkv kernel.Buffer) (q, k, v kernel.Buffer) {
	return l.QKV.part(qkv, 0), l.QKV.part(qkv, 1), l.QKV.part(qkv, 2)
}

// operands is like split, but returns q and k after their norms.
func (l Attention) operands(a *attentionState) (q, k, v kernel.Buffer) {
	if q, k, v = l.split(a.qkv); l.QKNorms != nil {
		q, k = a.normed[0], a.normed[1]
	}
	return q, k, v
}

// unzip copies q, k and v out of the rows of a joint layer's output.
func (l Attention) unzip(c *model.Ctx, a *attentionState) (q, k, v kernel.Buffer) {
	n := l.qWidth()
	parts := [3]kernel.Buffer{c.Temp(a.rows * n), c.Temp(a.rows * n), c.Temp(a.rows * n)}
	for i := range 3 * a.rows {
		c.Copy(parts[i%3].Slice(i/3*n, n), a.qkv.Slice(i*n, n))
	}
	return parts[0], parts[1], parts[2]
}

func (l Attention) forward(c *model.Ctx, p []kernel.Buffer, y, x kernel.Buffer, a *attentionState) {
	l.QKV.forward(c, p, a.qkv, x)
	switch {
	case !l.joint():
		for i, norm := range l.QKNorms {
			norm.Forward(c, p, a.normed[i], l.QKV.part(a.qkv, i), a.moments[i])
		}
		q, k, v := l.operands(a)
		l.rotate(c, q, k, false)
		scale(c, q, l.QueryScale)
		l.mix(c, a, q, k, v)
	case c.Cache != nil:
		q, k, v := l.unzip(c, a)
		l.mix(c, a, q, k, v)
	default:
		EachSpan(c, a.rows, func(s Span) {
			c.Attention(s.Of(a.mixed, l.qWidth()), s.Of(a.stats, 2*l.Heads), s.Of(a.qkv, 3*l.qWidth()), l.jointShape(s))
		})
	}
	l.Out.Forward(c, p, y, a.mixed)
}

// mix writes a.mixed and a.stats.
func (l Attention) mix(c *model.Ctx, a *attentionState, q, k, v kernel.Buffer) {
	nq, nkv := l.qWidth(), l.kvWidth()
	if c.Cache != nil {
		k, v = c.Remember(k, v, nkv)
		c.GroupedAttention(a.mixed, a.stats, q, k, v, l.shape(Span{B: 1, T: a.rows}, c.Past))
		return
	}
	EachSpan(c, a.rows, func(s Span) {
		c.GroupedAttention(s.Of(a.mixed, nq), s.Of(a.stats, 2*l.Heads), s.Of(q, nq), s.Of(k, nkv), s.Of(v, nkv),
			l.shape(s, 0))
	})
}

// mixBackward is the backward pass of everything between QKV and Out. It writes dqkv from dmixed.
func (l Attention) mixBackward(c *model.Ctx, p, dp []kernel.Buffer, dqkv, dmixed kernel.Buffer, a *attentionState) {
	nq, nkv := l.qWidth(), l.kvWidth()
	if l.joint() {
		EachSpan(c, a.rows, func(s Span) {
			c.AttentionBackward(s.Of(dqkv, 3*nq), s.Of(dmixed, nq), s.Of(a.mixed, nq), s.Of(a.qkv, 3*nq),
				s.Of(a.stats, 2*l.Heads), l.jointShape(s))
		})
		return
	}
	q, k, v := l.operands(a)
	dq, dk, dv := l.split(dqkv)
	EachSpan(c, a.rows, func(s Span) {
		c.GroupedAttentionBackward(s.Of(dq, nq), s.Of(dk, nkv), s.Of(dv, nkv), s.Of(dmixed, nq), s.Of(a.mixed, nq),
			s.Of(q, nq), s.Of(k, nkv), s.Of(v, nkv), s.Of(a.stats, 2*l.Heads), l.shape(s, 0))
	})
	scale(c, dq, l.QueryScale)
	l.rotate(c, dq, dk, true)
	for i, norm := range l.QKNorms {
		norm.Backward(c, p, dp, l.QKV.part(dqkv, i), l.QKV.part(a.qkv, i), a.moments[i])
	}
}
