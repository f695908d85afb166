package kerneltest

import (
	"math/rand/v2"

	"shoal/kernel"
	"shoal/kernel/ref"
)

func fastGroupedCalls(r *rand.Rand) (calls []fastCall) {
	for _, s := range []kernel.GroupedShape{
		{B: 2, T: 5, H: 4, KV: 2, D: 7}, {B: 1, T: 130, H: 2, KV: 1, D: 9, Causal: true},
		{B: 2, T: 9, H: 4, KV: 2, D: 64, Causal: true}, {B: 1, T: 9, H: 3, KV: 1, D: 128, Causal: true},
		{B: 2, T: 1, Past: 17, H: 4, KV: 2, D: 64, Causal: true}, {B: 1, T: 3, Past: 5, H: 2, KV: 1, D: 7},
		{B: 1, T: 70, Past: 61, H: 2, KV: 1, D: 5, Causal: true},
	} {
		calls = append(calls, fastGroupedPasses(r, s)...)
	}
	return calls
}

// fastGroupedPasses takes its bounds from plain attention over all Past+T positions, in which each query head has a
// copy of its keys and values.
func fastGroupedPasses(r *rand.Rand, s kernel.GroupedShape) []fastCall {
	all := kernel.AttentionShape{B: s.B, T: s.Past + s.T, H: s.H, D: s.D, Causal: s.Causal}
	c, shared := s.H*s.D, s.H/s.KV
	n := s.B * all.T * c
	q, k, v := held.operands(r, n), held.operands(r, n/shared), held.operands(r, n/shared)
	a := fastAttention{all, held, make([]float32, 3*n), held.operands(r, n), make([]float32, n), make([]float32, n/s.D*2)}
	joined := func(i, part int) int { return (i/c*3+part)*c + i%c } // maps an index in q to an index in qkv
	for i := range n {
		j := i/s.D/shared*s.D + i%s.D
		a.qkv[joined(i, 0)], a.qkv[joined(i, 1)], a.qkv[joined(i, 2)] = q[i], k[j], v[j]
	}
	ref.Attention(a.y, a.stats, a.qkv, all)
	y, stats, dqkv := a.compute()
	forward := fastCall{groupedForward(s, held, withoutPast(q, s, c), k, v),
		[][]near{withoutPast(y, s, c), withoutPast(stats, s, 2), nil, nil, nil}}
	if s.Past > 0 {
		return []fastCall{forward}
	}
	grads := make([][]near, 9)
	for part, copies := range []int{1, shared, shared} {
		for j := range n / copies {
			grads[part] = append(grads[part],
				sum(copies, func(h int) near { return dqkv[joined((j/s.D*copies+h)*s.D+j%s.D, part)] }))
		}
	}
	return []fastCall{forward, {groupedBackward(s, held, a.dy, a.y, q, k, v, a.stats), grads}}
}

// withoutPast returns the last T of every Past+T rows of x.
func withoutPast[E any](x []E, s kernel.GroupedShape, cols int) (rows []E) {
	for ; len(x) > 0; x = x[(s.Past+s.T)*cols:] {
		rows = append(rows, x[s.Past*cols:][:s.T*cols]...)
	}
	return rows
}
