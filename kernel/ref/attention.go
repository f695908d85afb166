package ref

import (
	"math"

	"shoal/kernel"
)

// Attention (Vaswani et al. 2017, arXiv 1706.03762), one head of one sequence at a time. q and y are T rows of D, k and
// v Past+T. Row t sees positions 0..Past+t if causal, otherwise all positions.
//
// A causal row's chains over positions run past t to the end of t's group of attentionGroup rows, with weight +0 for
// masked positions. This lets 64 rows form one fast matrix product while still skipping half the work. Likewise, the
// backward pass's chains over rows begin at the start of their position's group.
//
// With a window, the chains of a whole group of rows begin at the last multiple of attentionGroup before what its first
// row sees. Positions before a row's window have weight +0 too, and keep their lanes in the row's reductions.
const attentionGroup = 64

// firstSeen returns the first position that row t sees.
func firstSeen(t int, s kernel.GroupedShape) int {
	if s.Window == 0 {
		return 0
	}
	return max(0, s.Past+t+1-s.Window)
}

// firstKey returns the position at which the chains of row t begin.
func firstKey(t int, s kernel.GroupedShape) int {
	return firstSeen(t-t%attentionGroup, s) / attentionGroup * attentionGroup
}

// keys returns the position before which the chains of row t end.
func keys(t int, s kernel.GroupedShape) int {
	if !s.Causal {
		return s.Past + s.T
	}
	return s.Past + min(s.T, (t/attentionGroup+1)*attentionGroup)
}

// seen returns the position after the last one that row t sees.
func seen(t int, s kernel.GroupedShape) int {
	if s.Causal {
		return s.Past + t + 1
	}
	return s.Past + s.T
}

// AttentionScale returns 1/sqrt(D), each operation rounded.
func AttentionScale(d int) float32 { return 1 / Sqrt(float32(d)) }

// strided is a matrix whose rows lie stride elements apart.
type strided struct {
	x      []float32
	stride int
}

func (m strided) from(row, col int) strided { return strided{m.x[row*m.stride+col:], m.stride} }
func (m strided) row(t, n int) []float32    { return m.x[t*m.stride:][:n] }

// operands are the queries, keys and values, or their gradients.
type operands struct{ q, k, v strided }

func joined(qkv []float32, s kernel.AttentionShape) operands {
	c := s.H * s.D
	if len(qkv) == 0 {
		return operands{}
	}
	return operands{strided{qkv, 3 * c}, strided{qkv[c:], 3 * c}, strided{qkv[2*c:], 3 * c}}
}

func separate(q, k, v []float32, s kernel.GroupedShape) operands {
	return operands{strided{q, s.H * s.D}, strided{k, s.KV * s.D}, strided{v, s.KV * s.D}}
}

// head returns what query head h of sequence b works with.
func (o operands) head(b, h int, s kernel.GroupedShape) operands {
	row, col := b*(s.Past+s.T), h/(s.H/s.KV)*s.D
	return operands{o.q.from(b*s.T, h*s.D), o.k.from(row, col), o.v.from(row, col)}
}

// scores returns scale * q.k for the positions that row t of a head sees, and +0 for the others below keys.
func (o operands) scores(t int, s kernel.GroupedShape) []float32 {
	row := make([]float32, keys(t, s))
	for j := firstSeen(t, s); j < seen(t, s); j++ {
		row[j] = dot(o.q.row(t, s.D), o.k.row(j, s.D)) * AttentionScale(s.D)
	}
	return row
}

// dot returns the FMA chain of the products of a and b, from 0.
func dot(a, b []float32) float32 {
	acc := float32(0)
	for i := range a {
		acc = FMA(a[i], b[i], acc)
	}
	return acc
}

// extend adds the term w*x[i] to each chain acc[i].
func extend(acc []float32, w float32, x []float32) {
	for i := range acc {
		acc[i] = FMA(w, x[i], acc[i])
	}
}

// Attention writes, for each row t, with s_j = scale * q_t.k_j: m = max s_j, e_j = exp(s_j - m), l = sum of e_j (row
// reductions over what t sees), y_t = (chain over j of e_j v_j) * (1/l). stats keeps m and l.
func Attention(y, stats, qkv []float32, s kernel.AttentionShape) {
	attend(y, stats, joined(qkv, s), s.Grouped())
}

// GroupedAttention computes each query head as Attention does.
func GroupedAttention(y, stats, q, k, v []float32, s kernel.GroupedShape) {
	attend(y, stats, separate(q, k, v, s), s)
}

func attend(y, stats []float32, all operands, s kernel.GroupedShape) {
	for i := range s.B * s.H * s.T {
		b, h, t := i/s.T/s.H, i/s.T%s.H, i%s.T
		in, yt := all.head(b, h, s), y[((b*s.T+t)*s.H+h)*s.D:][:s.D]
		e, n := in.scores(t, s), seen(t, s)
		first := firstSeen(t, s)
		for j := range first {
			e[j] = float32(math.Inf(-1))
		}
		m := laneMax(e[:n])
		for j := first; j < n; j++ {
			e[j] = Exp(e[j] - m)
		}
		clear(e[:first])
		l := laneSum(n, func(j int) float32 { return e[j] })
		stats[2*i], stats[2*i+1] = m, l
		clear(yt)
		for j := firstKey(t, s); j < len(e); j++ {
			extend(yt, e[j], in.v.row(j, s.D))
		}
		for d := range yt {
			yt[d] *= 1 / l
		}
	}
}

// AttentionBackward recomputes s_j as Attention does. With p_j = exp(s_j - m) * (1/l), dp_j = dy_t.v_j (an FMA chain
// over d) and delta = sum over d of dy_t*y_t (a row reduction):
//
//	ds_j = (p_j * (dp_j - delta)) * scale
//	dq_t = chain over j of ds_tj k_j,  dk_j = chain over t of ds_tj q_t,  dv_j = chain over t of p_tj dy_t
func AttentionBackward(dqkv, dy, y, qkv, stats []float32, s kernel.AttentionShape) {
	clear(dqkv[:3*s.B*s.T*s.H*s.D])
	attendBackward(joined(dqkv, s), dy, y, joined(qkv, s), stats, s.Grouped())
}

// GroupedAttentionBackward computes each query head as AttentionBackward does. An element of dk or dv is one chain:
// over the rows of the first query head that uses it, then over those of the second, and so on.
func GroupedAttentionBackward(dq, dk, dv, dy, y, q, k, v, stats []float32, s kernel.GroupedShape) {
	clear(dq)
	clear(dk)
	clear(dv)
	attendBackward(separate(dq, dk, dv, s), dy, y, separate(q, k, v, s), stats, s)
}

// attendBackward extends the chains in grads.
func attendBackward(grads operands, dy, y []float32, all operands, stats []float32, s kernel.GroupedShape) {
	for i := range s.B * s.H * s.T {
		b, h, t := i/s.T/s.H, i/s.T%s.H, i%s.T
		in, grad, at := all.head(b, h, s), grads.head(b, h, s), ((b*s.T+t)*s.H+h)*s.D
		dyt, yt := dy[at:][:s.D], y[at:][:s.D]
		m, inv := stats[2*i], 1/stats[2*i+1]
		delta := laneSum(s.D, func(d int) float32 { return float32(dyt[d] * yt[d]) })
		scores := in.scores(t, s)
		for j := firstKey(t, s); j < len(scores); j++ {
			var p, ds float32
			if j >= firstSeen(t, s) && j < seen(t, s) {
				p = Exp(scores[j]-m) * inv
				ds = float32(p*(dot(dyt, in.v.row(j, s.D))-delta)) * AttentionScale(s.D)
			}
			extend(grad.q.row(t, s.D), ds, in.k.row(j, s.D))
			extend(grad.k.row(j, s.D), ds, in.q.row(t, s.D))
			extend(grad.v.row(j, s.D), p, dyt)
		}
	}
}
