package gemm

import "shoal/kernel"

// The assembly that reads compact weights takes B's columns in groups of CompactGroup, and its rows in whole blocks.
const CompactGroup = 16

// weights is a matrix B in a compact form. Its first element is number `at`, and a stored row has ld.
type weights struct {
	kernel.Compact
	at, ld int
}

// GemmCompact is like Gemm for NN or NT. B is the part of w that starts at element `at`. If the code path has no
// assembly for this shape, GemmCompact does nothing and returns false.
func (k *Kernel) GemmCompact(t kernel.Trans, c []float32, ldc int, a []float32, lda int, w kernel.Compact, at, ldb int,
	m, n, kk int, accumulate bool, s *Scratch) bool {
	p := product{c: c, a: a, w: weights{w, at, ldb}, ldc: ldc, ars: lda, acs: 1, brs: ldb, bcs: 1, m: m, n: n, k: kk,
		accumulate: accumulate}
	rows, cols := kk, n
	if t == kernel.NT {
		p.brs, p.bcs, rows, cols = 1, ldb, n, kk
	}
	const block = kernel.ScaleBlock
	if !k.compact || min(m, n, kk) < 1 || n%CompactGroup != 0 || (at|ldb)%block != 0 || t == kernel.NT && kk%block != 0 {
		return false
	}
	have := len(w.Half)
	if w.Half == nil && len(w.Levels) == 16 {
		have = min(2*len(w.Codes), block*len(w.Scales))
	}
	check("c", len(c), ldc, m, n)
	check("a", len(a), lda, m, kk)
	check("b", have-at, ldb, rows, cols)
	k.run(p, s)
	return true
}
