package cpu

import "shoal/kernel"

// attentionBackward computes ref.AttentionBackward with matrix products over groups of rows. It splits the work by
// key/value head, because dk and dv are summed in order over all query heads that share that head.
type attentionBackward struct {
	attn
	grads  operands
	dy     []float32
	shared int // query heads per key and value head
}

func (o *ops) AttentionBackward(dqkv, dy, y, qkv, stats kernel.Buffer, s kernel.AttentionShape) {
	o.attendBackward(attentionBackward{o.joinedAttn(y, stats, qkv, s), joined(dqkv, s), f32(dy), 1})
}

func (o *ops) GroupedAttentionBackward(dq, dk, dv, dy, y, q, k, v, stats kernel.Buffer, s kernel.GroupedShape) {
	grads := operands{f32(dq), f32(dk), f32(dv)}
	o.attendBackward(attentionBackward{o.groupedAttn(y, stats, q, k, v, s), grads, f32(dy), s.H / s.KV})
}

func (o *ops) attendBackward(a attentionBackward) {
	heads, groups := a.s.B*a.s.KV, (a.s.T+attentionGroup-1)/attentionGroup
	if groups > 1 && o.pool.Size() >= 2*heads {
		run(o, &o.args.attentionApart, attentionApart{a, groups}, heads*groups, 1)
		return
	}
	run(o, &o.args.attentionBackward, a, heads, a.grain()/a.shared)
}

func (a *attentionBackward) Do(w, lo, hi int) {
	sc := &a.scratch[w]
	for head := lo * a.shared; head < hi*a.shared; head++ {
		for t0 := 0; t0 < a.s.T; t0 += attentionGroup {
			g := a.group(head, t0)
			p, ds := a.weights(sc, &g)
			a.queries(sc, &g, ds)
			a.positions(sc, &g, p, ds)
		}
	}
}

// attentionApart splits the work more finely, for shapes where attentionBackward would leave half the workers idle.
// Each work item is one row group of one key/value head. It computes dq for those rows, and dk and dv for the same
// positions. The cost is that the softmax weights are computed twice.
type attentionApart struct {
	attentionBackward
	groups int // per head
}

func (a *attentionApart) Do(w, lo, hi int) {
	for i := lo; i < hi; i++ {
		for h := range a.shared {
			a.cross(&a.scratch[w], i/a.groups*a.shared+h, i%a.groups*attentionGroup)
		}
	}
}

// cross handles one query head and the group of tokens that starts at index first. It writes dq for those tokens, and
// adds the head's contribution to their dk and dv.
func (a *attentionApart) cross(sc *scratch, head, first int) {
	own := a.group(head, first)
	_, ds := a.weights(sc, &own)
	a.queries(sc, &own, ds)
	for t0 := 0; t0 < a.s.T; t0 += attentionGroup {
		if g := a.group(head, t0); g.j0 <= first && first < g.j0+g.keys {
			g.j0, g.keys = first, own.rows
			p, ds := a.weights(sc, &g)
			a.positions(sc, &g, p, ds)
		}
	}
}

// weights returns the softmax weights of g and the gradient of its scores.
func (a *attentionBackward) weights(sc *scratch, g *scores) (p, ds []float32) {
	q, k, v := a.operandsOf(g, &a.in)
	dy, seen, delta := a.rowsOf(g, a.dy, a.ldy), a.seen(g), sc.floats(2, g.rows)
	p, ds = sc.floats(0, g.rows*seen.ld), sc.floats(1, g.rows*seen.ld)
	a.gemm.Gemm(kernel.NT, p, seen.ld, q, a.ldq, k, a.ldk, g.rows, g.keys, a.s.D, false, &sc.gemm)
	a.gemm.Gemm(kernel.NT, ds, seen.ld, dy, a.ldy, v, a.ldk, g.rows, g.keys, a.s.D, false, &sc.gemm)
	a.loops.dotRows(delta, dy, a.rowsOf(g, a.y, a.ldy), a.ldy, a.s.D)
	a.loops.softmaxBackward(p, ds, seen, a.scale, a.statsOf(g), delta)
	seen.clearMasked(p, g.keys)
	seen.clearMasked(ds, g.keys)
	a.fillEarly(p, g, 0)
	a.fillEarly(ds, g, 0)
	return p, ds
}

// queries writes dq for the rows of g. g must include every key position that those rows attend to.
func (a *attentionBackward) queries(sc *scratch, g *scores, ds []float32) {
	_, k, _ := a.operandsOf(g, &a.in)
	dq := a.rowsOf(g, a.grads.q, a.ldq)
	a.gemm.Gemm(kernel.NN, dq, a.ldq, ds, rowStride(g.keys), k, a.ldk, g.rows, a.s.D, g.keys, false, &sc.gemm)
}

// positions adds the contribution of g's rows to the running sums dk and dv, in row order.
func (a *attentionBackward) positions(sc *scratch, g *scores, p, ds []float32) {
	_, dk, dv := a.operandsOf(g, &a.grads)
	a.columns(sc, g, dk, ds, a.rowsOf(g, a.in.q, a.ldq), a.ldq)
	a.columns(sc, g, dv, p, a.rowsOf(g, a.dy, a.ldy), a.ldy)
}

// columns computes d += m^T x for d (keys, D), m (rows, keys) and x (rows, D). Positions that no earlier group or head
// has reached start from 0.
func (a *attentionBackward) columns(sc *scratch, g *scores, d, m, x []float32, ldx int) {
	old, ld := g.keys, rowStride(g.keys)
	if firstHead := g.h == g.kv*a.shared; firstHead && a.s.Causal {
		old = min(g.t0-g.j0, g.keys)
	} else if firstHead && g.t0 == 0 {
		old = 0
	}
	if old > 0 {
		a.gemm.Gemm(kernel.TN, d, a.ldk, m, ld, x, ldx, old, a.s.D, g.rows, true, &sc.gemm)
	}
	if old < g.keys {
		a.gemm.Gemm(kernel.TN, d[old*a.ldk:], a.ldk, m[old:], ld, x, ldx, g.keys-old, a.s.D, g.rows, false, &sc.gemm)
	}
}
