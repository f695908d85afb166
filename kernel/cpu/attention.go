package cpu

import (
	"math"

	"shoal/kernel"
	"shoal/kernel/ref"
)

// attentionGroup is the number of rows in one product, as in ref.
const attentionGroup = 64

// operands are the queries, keys and values, or their gradients.
type operands struct{ q, k, v []float32 }

func joined(qkv kernel.Buffer, s kernel.AttentionShape) operands {
	x, c := f32(qkv), s.H*s.D
	return operands{x, x[c:], x[2*c:]}
}

// attn holds the arguments that the forward and backward passes of attention share.
type attn struct {
	*ops
	s             kernel.GroupedShape
	ldy, ldq, ldk int // the row strides of y, of q, and of k and v
	scale         float32
	in            operands
	y, stats      []float32
}

func (o *ops) joinedAttn(y, stats, qkv kernel.Buffer, s kernel.AttentionShape) attn {
	c := s.H * s.D
	return attn{o, s.Grouped(), c, 3 * c, 3 * c, ref.AttentionScale(s.D), joined(qkv, s), f32(y), f32(stats)}
}

func (o *ops) groupedAttn(y, stats, q, k, v kernel.Buffer, s kernel.GroupedShape) attn {
	c := s.H * s.D
	return attn{o, s, c, c, s.KV * s.D, ref.AttentionScale(s.D), operands{f32(q), f32(k), f32(v)}, f32(y), f32(stats)}
}

// grain returns how many query heads make a piece of work.
func (a *attn) grain() int { return multiplyGrain / 8 / (a.s.T * (a.s.Past + a.s.T) * (a.s.D + 32)) }

// scores is a part of one query head's matrix of scores: a group of rows, and a range of positions.
type scores struct {
	b, h, kv int // the sequence, the query head, and its key and value head
	t0, rows int
	j0, keys int
}

// group returns the range of scores needed by the row group that starts at t0. head is sequence*H + query head.
func (a *attn) group(head, t0 int) scores {
	s := &a.s
	g := scores{b: head / s.H, h: head % s.H, t0: t0, rows: min(attentionGroup, s.T-t0), keys: s.Past + s.T}
	g.kv = g.h * s.KV / s.H
	if s.Causal {
		g.keys = s.Past + t0 + g.rows
	}
	if s.Window > 0 {
		g.j0 = max(0, s.Past+t0+1-s.Window) / attentionGroup * attentionGroup
		g.keys -= g.j0
	}
	return g
}

// fillEarly sets the elements of g's matrix m that lie before their row's window.
func (a *attn) fillEarly(m []float32, g *scores, value float32) {
	for i := 0; a.s.Window > 0 && i < g.rows; i++ {
		early := m[i*rowStride(g.keys):][:min(g.keys, max(0, a.s.Past+g.t0+i+1-a.s.Window-g.j0))]
		for j := range early {
			early[j] = value
		}
	}
}

// operandsOf, rowsOf and statsOf return slices that start at the first row or position of g.
func (a *attn) operandsOf(g *scores, x *operands) (q, k, v []float32) {
	at := (g.b*(a.s.Past+a.s.T)+g.j0)*a.ldk + g.kv*a.s.D
	return a.rowsOf(g, x.q, a.ldq), x.k[at:], x.v[at:]
}

func (a *attn) rowsOf(g *scores, x []float32, ld int) []float32 {
	return x[(g.b*a.s.T+g.t0)*ld+g.h*a.s.D:]
}
func (a *attn) statsOf(g *scores) []float32 { return a.stats[((g.b*a.s.H+g.h)*a.s.T+g.t0)*2:] }

// seen returns the unmasked part of g.
func (a *attn) seen(g *scores) ragged {
	if n := a.s.Past + g.t0 + 1 - g.j0; a.s.Causal && n < g.keys {
		return ragged{rows: g.rows, ld: rowStride(g.keys), n: n, grow: 1}
	}
	return ragged{rows: g.rows, ld: rowStride(g.keys), n: g.keys}
}

// rowStride returns the stride for rows of n scores. The last vector of a row must not overlap the next row, because a
// load that partly overlaps a recent store stalls the processor.
func rowStride(n int) int { return (n + 15) &^ 15 }

// clearMasked sets the masked elements in the first keys columns to +0.
func (r ragged) clearMasked(m []float32, keys int) {
	if r.grow == 0 {
		return
	}
	for i := range r.rows {
		clear(m[i*r.ld:][r.n+i*r.grow : keys])
	}
}

// attention computes ref.Attention with matrix products over groups of rows. Its items are the query heads.
type attention struct{ attn }

func (o *ops) Attention(y, stats, qkv kernel.Buffer, s kernel.AttentionShape) {
	a := o.joinedAttn(y, stats, qkv, s)
	run(o, &o.args.attention, attention{a}, s.B*s.H, a.grain())
}

func (o *ops) GroupedAttention(y, stats, q, k, v kernel.Buffer, s kernel.GroupedShape) {
	a := o.groupedAttn(y, stats, q, k, v, s)
	run(o, &o.args.attention, attention{a}, s.B*s.H, a.grain())
}

func (a *attention) Do(w, lo, hi int) {
	for head := lo; head < hi; head++ {
		for t0 := 0; t0 < a.s.T; t0 += attentionGroup {
			g := a.group(head, t0)
			a.forward(&a.scratch[w], &g)
		}
	}
}

func (a *attention) forward(sc *scratch, g *scores) {
	q, k, v := a.operandsOf(g, &a.in)
	y, stats, seen := a.rowsOf(g, a.y, a.ldy), a.statsOf(g), a.seen(g)
	e := sc.floats(0, g.rows*seen.ld)
	a.gemm.Gemm(kernel.NT, e, seen.ld, q, a.ldq, k, a.ldk, g.rows, g.keys, a.s.D, false, &sc.gemm)
	a.fillEarly(e, g, float32(math.Inf(-1)))
	a.loops.softmax(e, seen, a.scale, stats)
	a.fillEarly(e, g, 0)
	seen.clearMasked(e, g.keys)
	a.gemm.Gemm(kernel.NN, y, a.ldy, e, seen.ld, v, a.ldk, g.rows, a.s.D, g.keys, false, &sc.gemm)
	a.loops.divideRows(y, g.rows, a.ldy, a.s.D, stats)
}
