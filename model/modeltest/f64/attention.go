package f64

import (
	"math"

	"shoal/kernel"
)

// heads returns the D elements of q (0), k (1) or v (2) that query head h of sequence b uses at a row or position.
type heads func(b, h, t, which int) []float64

func joined(qkv kernel.Buffer, s kernel.AttentionShape) heads {
	x := floats(qkv)
	return func(b, h, t, which int) []float64 { return x[(((b*s.T+t)*3+which)*s.H+h)*s.D:][:s.D] }
}

func separate(q, k, v kernel.Buffer, s kernel.GroupedShape) heads {
	x := [][]float64{floats(q), floats(k), floats(v)}
	return func(b, h, t, which int) []float64 {
		if which == 0 {
			return x[0][((b*s.T+t)*s.H+h)*s.D:][:s.D]
		}
		return x[which][((b*(s.Past+s.T)+t)*s.KV+h*s.KV/s.H)*s.D:][:s.D]
	}
}

func (ops) Attention(y, stats, qkv kernel.Buffer, s kernel.AttentionShape) {
	attend(floats(y), floats(stats), joined(qkv, s), s.Grouped())
}

func (ops) GroupedAttention(y, stats, q, k, v kernel.Buffer, s kernel.GroupedShape) {
	attend(floats(y), floats(stats), separate(q, k, v, s), s)
}

func (ops) AttentionBackward(dqkv, dy, y, qkv, stats kernel.Buffer, s kernel.AttentionShape) {
	clear(floats(dqkv))
	attendBackward(joined(dqkv, s), floats(dy), joined(qkv, s), s.Grouped())
}

func (ops) GroupedAttentionBackward(dq, dk, dv, dy, y, q, k, v, stats kernel.Buffer, s kernel.GroupedShape) {
	clear(floats(dq))
	clear(floats(dk))
	clear(floats(dv))
	attendBackward(separate(dq, dk, dv, s), floats(dy), separate(q, k, v, s), s)
}

// attend stores each row's maximum and sum in stats, as every device does.
func attend(y, st []float64, x heads, s kernel.GroupedShape) {
	c := s.H * s.D
	clear(y)
	eachRow(s, func(b, h, t, seen int) {
		p, hi, sum := attentionRow(x, s, b, h, t, seen)
		row := (b*s.H+h)*s.T + t
		st[2*row], st[2*row+1] = hi, sum
		out := y[(b*s.T+t)*c+h*s.D:]
		for u := range p {
			for e, w := range x(b, h, u, 2) {
				out[e] += p[u] * w
			}
		}
	})
}

// attendBackward adds to dx. It recomputes the softmax, so it needs neither y nor stats.
func attendBackward(dx heads, dy []float64, x heads, s kernel.GroupedShape) {
	c := s.H * s.D
	scale := 1 / math.Sqrt(float64(s.D))
	eachRow(s, func(b, h, t, seen int) {
		p, _, _ := attentionRow(x, s, b, h, t, seen)
		dout := dy[(b*s.T+t)*c+h*s.D:][:s.D]
		dp, sum := make([]float64, seen), 0.0
		for u := range p {
			dp[u] = dot(dout, x(b, h, u, 2))
			sum += p[u] * dp[u]
		}
		q, dq := x(b, h, t, 0), dx(b, h, t, 0)
		for u := range p {
			ds := p[u] * (dp[u] - sum) * scale
			k, dk, dv := x(b, h, u, 1), dx(b, h, u, 1), dx(b, h, u, 2)
			for e := range s.D {
				dq[e] += ds * k[e]
				dk[e] += ds * q[e]
				dv[e] += p[u] * dout[e]
			}
		}
	})
}

// eachRow calls f for each sequence, head and position, with the number of positions that it sees.
func eachRow(s kernel.GroupedShape, f func(b, h, t, seen int)) {
	for b := range s.B {
		for h := range s.H {
			for t := range s.T {
				seen := s.Past + s.T
				if s.Causal {
					seen = s.Past + t + 1
				}
				f(b, h, t, seen)
			}
		}
	}
}

// attentionRow returns the softmax of one row, its highest score and the sum of its exponentials.
func attentionRow(x heads, s kernel.GroupedShape, b, h, t, seen int) (p []float64, hi, sum float64) {
	p, hi = make([]float64, seen), math.Inf(-1)
	q := x(b, h, t, 0)
	for u := range p {
		p[u] = dot(q, x(b, h, u, 1)) / math.Sqrt(float64(s.D))
		if s.Window > 0 && u < seen-s.Window {
			p[u] = math.Inf(-1)
		}
		hi = max(hi, p[u])
	}
	for _, e := range p {
		sum += math.Exp(e - hi)
	}
	for u := range p {
		p[u] = math.Exp(p[u]-hi) / sum
	}
	return p, hi, sum
}

func dot(a, b []float64) float64 {
	s := 0.0
	for i := range a {
		s += a[i] * b[i]
	}
	return s
}
