package kerneltest

import (
	"fmt"
	"math"
	"math/rand/v2"

	"shoal/kernel"
	"shoal/kernel/ref"
)

// fastAttentionCalls covers all head sizes and sequence lengths that kernels may treat differently.
func fastAttentionCalls(r *rand.Rand) (calls []fastCall) {
	for _, s := range [][4]int{
		{0, 5, 2, 4}, {1, 0, 1, 4}, {1, 1, 1, 1}, {2, 5, 3, 7}, {1, 130, 2, 33}, {2, 65, 1, 64}, {1, 129, 1, 65},
		{1, 35, 1, 128}, {1, 9, 1, 131},
	} {
		for _, causal := range []bool{false, true} {
			shape := kernel.AttentionShape{B: s[0], T: s[1], H: s[2], D: s[3], Causal: causal}
			calls = append(calls, fastAttentionPair(r, held, shape)...)
			if s[3] == 7 {
				calls = append(calls, fastAttentionPair(r, rounded, shape)...)
			}
		}
	}
	return calls
}

// fastAttentionPair returns a forward and a backward call.
func fastAttentionPair(r *rand.Rand, kind operandKind, s kernel.AttentionShape) []fastCall {
	n := s.B * s.T * s.H * s.D
	a := fastAttention{s: s, kind: kind, qkv: kind.operands(r, 3*n), dy: kind.operands(r, n)}
	a.y, a.stats = make([]float32, n), make([]float32, s.B*s.H*s.T*2)
	ref.Attention(a.y, a.stats, a.qkv, s)
	y, stats, dqkv := a.compute()
	return []fastCall{
		{call{fmt.Sprintf("Attention %+v, %v", s, kind), []any{out(n), out(len(stats)), a.qkv},
			func(o kernel.Ops, b []kernel.Buffer) { o.Attention(b[0], b[1], b[2], s) }}, [][]near{y, stats, nil}},
		{call{fmt.Sprintf("AttentionBackward %+v, %v", s, kind), []any{out(3 * n), a.dy, a.y, a.qkv, a.stats},
			func(o kernel.Ops, b []kernel.Buffer) {
				o.AttentionBackward(b[0], b[1], b[2], b[3], b[4], s)
			}}, [][]near{dqkv, nil, nil, nil, nil}},
	}
}

// fastAttention computes error bounds for attention with rounded operands, softmax weights and score gradients.
// kernel/ref/attention.go has the formulas.
type fastAttention struct {
	s                 kernel.AttentionShape
	kind              operandKind
	qkv, dy, y, stats []float32
}

func (a *fastAttention) compute() (y, stats, dqkv []near) {
	y, stats, dqkv = make([]near, len(a.y)), make([]near, len(a.stats)), make([]near, len(a.qkv))
	qkv, dy := a.kind.all(a.qkv), a.kind.all(a.dy)
	for b := range a.s.B {
		for h := range a.s.H {
			a.head(b, h, qkv, dy, y, stats, dqkv)
		}
	}
	return y, stats, dqkv
}

func (k operandKind) all(x []float32) []near {
	res := make([]near, len(x))
	for i := range x {
		res[i] = k.operand(x[i])
	}
	return res
}

func (a *fastAttention) head(b, h int, qkv, dy, y, stats, dqkv []near) {
	s, scale := a.s, near{v: float64(ref.AttentionScale(a.s.D))}
	c := s.H * s.D
	at := func(t int) int { return (b*s.T+t)*c + h*s.D } // offset of row t in y and dy
	in := func(t, part int) int { return (b*s.T+t)*3*c + part*c + h*s.D }
	// rows returns the dot product of the vectors that begin at i in x and at j in qkv.
	rows := func(x []near, i, j int) near {
		return dot(s.D, func(d int) near { return x[i+d] }, func(d int) near { return qkv[j+d] })
	}

	p, ds := make([]near, s.T*s.T), make([]near, s.T*s.T) // 0 where masked
	for t := range s.T {
		seen := s.T
		if s.Causal {
			seen = t + 1
		}
		scores, w := make([]near, seen), make([]near, seen)
		m := near{v: math.Inf(-1)}
		for j := range scores {
			scores[j] = rows(qkv, in(t, 0), in(j, 1)).times(scale).rounded(float32Error)
			m = near{max(m.v, scores[j].v), max(m.e, scores[j].e)}
		}
		for j := range w {
			w[j] = scores[j].minus(m).exp()
		}
		l := sum(seen, func(j int) near { return w[j] })
		row := (b*s.H+h)*s.T + t
		stats[2*row], stats[2*row+1] = m, l
		for d := range s.D {
			mixed := dot(seen, func(j int) near { return w[j].rounded(bf16Error) }, func(j int) near { return qkv[in(j, 2)+d] })
			y[at(t)+d] = mixed.over(l).rounded(2 * float32Error)
		}

		m, l = near{v: float64(a.stats[2*row])}, near{v: float64(a.stats[2*row+1])} // the backward pass's inputs
		delta := sum(s.D, func(d int) near { return near{v: float64(a.dy[at(t)+d]) * float64(a.y[at(t)+d])} })
		for j := range scores {
			weight := scores[j].minus(m).exp().over(l).rounded(4 * float32Error)
			p[t*s.T+j] = weight.rounded(bf16Error)
			ds[t*s.T+j] = weight.times(rows(dy, at(t), in(j, 2)).minus(delta)).times(scale).rounded(bf16Error)
		}
	}
	for i := range s.T { // a query for dq, a key for dk and dv
		for d := range s.D {
			dqkv[in(i, 0)+d] = dot(s.T, func(j int) near { return ds[i*s.T+j] }, func(j int) near { return qkv[in(j, 1)+d] })
			dqkv[in(i, 1)+d] = dot(s.T, func(t int) near { return ds[t*s.T+i] }, func(t int) near { return qkv[in(t, 0)+d] })
			dqkv[in(i, 2)+d] = dot(s.T, func(t int) near { return p[t*s.T+i] }, func(t int) near { return dy[at(t)+d] })
		}
	}
}
