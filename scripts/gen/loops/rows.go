package main

import (
	"fmt"

	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

func (s *set) divideRows() {
	p := s.begin("divideRows", "(y *float32, ld, rows, n int, stats *float32)",
		"each row times 1/sum, the second of its stats; rows > 0.", "y", "ld", "rows", "n", "stats")
	y, ld, rows, n, stats := p[0], p[1], p[2], p[3], p[4]
	SHLQ(Imm(2), ld)
	s.times(rows, func() {
		inv := s.inverse(Mem{Base: stats, Disp: 4})
		s.row(n, func(m *mask) { s.store(s.mul(s.load(s.at(y), m), inv), s.at(y), m) })
		ADDQ(Imm(8), stats)
		ADDQ(ld, y)
	})
	s.end()
}

func (s *set) dotRows() {
	p := s.begin("dotRows", "(dots, a, b *float32, ld, rows, n int)", "the lanes' sums of a*b by rows; rows > 0.",
		"dots", "a", "b", "ld", "rows", "n")
	dots, a, b, ld, rows, n := p[0], p[1], p[2], p[3], p[4], p[5]
	SHLQ(Imm(2), ld)
	s.times(rows, func() {
		total := s.zeros()
		s.row(n, func(m *mask) { s.addTo(total, s.mul(s.load(s.at(a), m), s.load(s.at(b), m))) })
		VMOVSS(s.fold(total, sum), Mem{Base: dots})
		ADDQ(Imm(4), dots)
		ADDQ(ld, a)
		ADDQ(ld, b)
	})
	s.end()
}

func (s *set) rope() {
	p := s.begin("rope", "(x, angles *float32, heads, half int, sign float32)", "heads > 0 of 2*half elements.",
		"x", "angles", "heads", "half")
	low, cosines, heads, half := p[0], p[1], p[2], p[3]
	high, sines, sign := GP64(), GP64(), s.param("sign")
	LEAQ(Mem{Base: cosines, Index: half, Scale: 4}, sines)
	s.times(heads, func() {
		LEAQ(Mem{Base: low, Index: half, Scale: 4}, high)
		s.row(half, func(m *mask) {
			for h := range s.width(m) {
				a, b := s.loadPart(s.at(low), m, h), s.loadPart(s.at(high), m, h)
				cos, sin := s.loadPart(s.at(cosines), m, h), s.mul(s.loadPart(s.at(sines), m, h), sign)
				s.storePart(s.sub(s.mul(a, cos), s.mul(b, sin)), s.at(low), m, h)
				s.storePart(s.plus(s.mul(b, cos), s.mul(a, sin)), s.at(high), m, h)
			}
		})
		LEAQ(Mem{Base: high, Index: half, Scale: 4}, low)
	})
	s.end()
}

// Each addition in a row's sum waits for the previous one, so layerNorm interleaves four rows. It prefetches the next
// four.
func (s *set) layerNorm() {
	p := s.begin("layerNorm", "(y, mean, rstd, x, gamma, beta *float32, rows, cols int, n, eps float32)",
		"n is cols as a float; rows > 0.", "y", "mean", "rstd", "x", "gamma", "beta", "rows", "cols")
	y, mean, rstd, x, gamma, beta, rows, cols := p[0], p[1], p[2], p[3], p[4], p[5], p[6], p[7]
	mat := s.matrix(cols)
	of, along := mat.row, mat.along
	next := GP64()
	s.groups(rows, 4, func(r int) {
		totals := s.several(r, s.zeros)
		along(func(m *mask) {
			for i := range r {
				s.addTo(totals[i], s.load(of(x, i), m))
			}
		}, x)
		var mus []vector
		for i, total := range totals {
			mu := s.fold(total, sum)
			VDIVSS(paramAddr("n"), mu, mu)
			VMOVSS(mu, Mem{Base: mean, Disp: 4 * i})
			mus = append(mus, s.spread(mu))
		}
		squares := s.several(r, s.zeros)
		LEAQ(Mem{Base: x, Index: mat.ld, Scale: 4}, next)
		along(func(m *mask) {
			for i := range r {
				if r > 1 && m == nil {
					PREFETCHT0(of(next, i))
				}
				for h := range s.width(m) {
					d := s.sub(s.loadPart(of(x, i), m, h), mus[i])
					s.addTo(squares[i][h:], s.existsPart(s.mul(d, d), m, h))
				}
			}
		}, x, next)
		var rss []vector
		for i := range squares {
			rss = append(rss, s.rstd(squares[i], Mem{Base: rstd, Disp: 4 * i}))
		}
		along(func(m *mask) {
			for h := range s.width(m) {
				g, b := s.loadPart(s.at(gamma), m, h), s.loadPart(s.at(beta), m, h)
				for i := range r {
					xhat := s.mul(s.sub(s.loadPart(of(x, i), m, h), mus[i]), rss[i])
					s.storePart(s.plus(s.mul(xhat, g), b), of(y, i), m, h)
				}
			}
		}, x, y)
		s.forward(r, cols, mean, rstd, x, y)
	})
	s.end()
}

// rstd stores 1/sqrt(sum of squares/n + eps) and returns it in all lanes. n and eps are parameters of the function.
func (s *set) rstd(squares vector, to Mem) vector {
	variance, rs := s.fold(squares, sum), XMM()
	VDIVSS(paramAddr("n"), variance, variance)
	VADDSS(paramAddr("eps"), variance, variance)
	VSQRTSS(variance, variance, variance)
	VMOVSS(f(1), rs)
	VDIVSS(variance, rs, rs)
	VMOVSS(rs, to)
	return s.spread(rs)
}

// matrix addresses up to four rows of cols elements at once.
type matrix struct {
	s             *set
	cols, ld, ld3 reg.GPVirtual // ld and ld3 are one and three rows in bytes
}

func (s *set) matrix(cols reg.GPVirtual) matrix {
	m := matrix{s, cols, GP64(), GP64()}
	MOVQ(cols, m.ld)
	SHLQ(Imm(2), m.ld)
	LEAQ(Mem{Base: m.ld, Index: m.ld, Scale: 2}, m.ld3)
	return m
}

// row returns the address i rows after p.
func (m *matrix) row(p reg.GPVirtual, i int) Mem {
	return []Mem{
		{Base: p}, {Base: p, Index: m.ld, Scale: 1}, {Base: p, Index: m.ld, Scale: 2}, {Base: p, Index: m.ld3, Scale: 1},
	}[i]
}

// along is like set.row, but also advances the pointers along the row and resets them afterwards.
func (m *matrix) along(body func(m *mask), pointers ...reg.GPVirtual) {
	m.s.row(m.cols, func(k *mask) {
		body(k)
		for _, p := range pointers {
			if k == nil {
				ADDQ(Imm(64), p)
			}
		}
	})
	for _, p := range pointers {
		SUBQ(m.s.j, p)
	}
}

// groups emits a loop that handles unroll rows per iteration, then one for single rows. The register rows must be
// positive and is overwritten.
func (s *set) groups(rows reg.GPVirtual, unroll int, body func(r int)) {
	s.labels++
	group, single, one, done := fmt.Sprintf("group%d", s.labels), fmt.Sprintf("single%d", s.labels),
		fmt.Sprintf("one%d", s.labels), fmt.Sprintf("done%d", s.labels)
	if unroll > 1 {
		SUBQ(Imm(uint64(unroll)), rows)
		JLT(LabelRef(single))
		Label(group)
		body(unroll)
		SUBQ(Imm(uint64(unroll)), rows)
		JGE(LabelRef(group))
		Label(single)
		ADDQ(Imm(uint64(unroll)), rows)
		JZ(LabelRef(done))
	}
	Label(one)
	body(1)
	DECQ(rows)
	JNZ(LabelRef(one))
	Label(done)
}

// blocks emits a loop over blocks of up to unroll rows. body receives the block's size in a register that it may
// overwrite. The register rows must be positive and is overwritten.
func (s *set) blocks(rows reg.GPVirtual, unroll int, body func(block reg.GPVirtual)) {
	s.labels++
	loop := fmt.Sprintf("block%d", s.labels)
	Label(loop)
	block := GP64()
	MOVQ(I32(int32(unroll)), block)
	CMPQ(rows, block)
	CMOVQLT(rows, block)
	SUBQ(block, rows)
	body(block)
	TESTQ(rows, rows)
	JNZ(LabelRef(loop))
}

func (s *set) several(r int, make func() vector) (list []vector) {
	for range r {
		list = append(list, make())
	}
	return list
}

// forward advances the pointers by r rows: one element per row for the statistics, and cols for the matrices.
func (s *set) forward(r int, cols, mean, rstd reg.GPVirtual, matrices ...reg.GPVirtual) {
	ADDQ(Imm(uint64(4*r)), mean)
	ADDQ(Imm(uint64(4*r)), rstd)
	for _, p := range matrices {
		for range r {
			LEAQ(Mem{Base: p, Index: cols, Scale: 4}, p)
		}
	}
}

// layerNormBackward handles several rows at a time, to hide the latency of each row's sums. If columns is set, it also
// does the work of normColumns.
func (s *set) layerNormBackward(columns bool) {
	name, signature, doc := "layerNormBackward", "(dx, dy, x, mean, rstd, gamma *float32, rows, cols int, n float32)",
		"n is cols as a float; rows > 0."
	if columns {
		name = "layerNormBackwardColumns"
		signature = "(dx, dgamma, dbeta, dy, x, mean, rstd, gamma *float32, rows, cols int, n float32)"
		doc += " It continues the chains of dgamma and dbeta."
	}
	p := s.begin(name, signature, doc, "dx", "dy", "x", "mean", "rstd", "gamma", "rows", "cols")
	dx, dy, x, mean, rstd, gamma, rows, cols := p[0], p[1], p[2], p[3], p[4], p[5], p[6], p[7]
	var dgamma, dbeta reg.GPVirtual
	if columns {
		dgamma, dbeta = Load(Param("dgamma"), GP64()).(reg.GPVirtual), Load(Param("dbeta"), GP64()).(reg.GPVirtual)
	}
	mat := s.matrix(cols)
	of, along := mat.row, mat.along
	// AVX2 has enough registers for only one row's sums, and only by handling a vector's two halves in turn.
	most, sideBySide := 2, 1
	if s.zmm {
		most, sideBySide = 4, 4
	}
	s.groups(rows, most, func(r int) {
		// The statistics are loaded twice, to free their registers in between.
		mus, rss := make([]vector, r), make([]vector, r)
		statistics := func(from, to int) {
			for i := from; i < to; i++ {
				mus[i], rss[i] = s.spread(Mem{Base: mean, Disp: 4 * i}), s.spread(Mem{Base: rstd, Disp: 4 * i})
			}
		}
		xhat := func(i int, m *mask, h int) vector { return s.mul(s.sub(s.loadPart(of(x, i), m, h), mus[i]), rss[i]) }
		meanG, meanGX := make([]vector, r), make([]vector, r)
		for from := 0; from < r; from += sideBySide {
			to := min(from+sideBySide, r)
			statistics(from, to)
			sumG, sumGX := s.several(to-from, s.zeros), s.several(to-from, s.zeros)
			along(func(m *mask) {
				for h := range s.width(m) {
					gammas := s.loadPart(s.at(gamma), m, h)
					var dgammas, dbetas vector
					if columns {
						dgammas, dbetas = s.loadPart(s.at(dgamma), m, h), s.loadPart(s.at(dbeta), m, h)
					}
					for i := from; i < to; i++ {
						d, xh := s.loadPart(of(dy, i), m, h), xhat(i, m, h)
						g := s.mul(gammas, d)
						s.addTo(sumG[i-from][h:], g)
						s.addTo(sumGX[i-from][h:], s.existsPart(s.mul(g, xh), m, h))
						if columns {
							s.addTo(dgammas, s.mul(d, xh))
							s.addTo(dbetas, d)
						}
					}
					if columns {
						s.storePart(dgammas, s.at(dgamma), m, h)
						s.storePart(dbetas, s.at(dbeta), m, h)
					}
				}
			}, dy, x)
			for i := from; i < to; i++ {
				g, gx := s.fold(sumG[i-from], sum), s.fold(sumGX[i-from], sum)
				VDIVSS(paramAddr("n"), g, g)
				VDIVSS(paramAddr("n"), gx, gx)
				meanG[i], meanGX[i] = s.spread(g), s.spread(gx)
			}
		}
		statistics(0, r)
		along(func(m *mask) {
			for h := range s.width(m) {
				gammas := s.loadPart(s.at(gamma), m, h)
				for i := range r {
					g := s.mul(gammas, s.loadPart(of(dy, i), m, h))
					s.storePart(s.mul(rss[i], s.sub(s.sub(g, meanG[i]), s.mul(xhat(i, m, h), meanGX[i]))), of(dx, i), m, h)
				}
			}
		}, dy, x, dx)
		s.forward(r, cols, mean, rstd, x, dx, dy)
	})
	s.end()
}

func (s *set) normColumns() {
	p := s.begin("normColumns", "(dgamma, dbeta, dy, x, mean, rstd *float32, cols, stride, rows int)",
		"dgamma and dbeta are chains over rows > 0; rows of dy and x are stride apart.",
		"dgamma", "dbeta", "dy", "x", "mean", "rstd", "cols", "stride")
	dgamma, dbeta, dy, x, mean, rstd, cols, stride := p[0], p[1], p[2], p[3], p[4], p[5], p[6], p[7]
	SHLQ(Imm(2), stride)
	unroll := 2 // independent vectors of columns, to hide the latency of additions
	if !s.zmm {
		unroll = 1 // one vector is already two registers
	}
	s.rowBy(cols, unroll, func(vectors int, m *mask) {
		g, b := s.several(vectors, s.zeros), s.several(vectors, s.zeros)
		row, left, offset := GP64(), GP64(), GP64()
		XORQ(row, row)
		Load(Param("rows"), left)
		MOVQ(s.j, offset)
		s.times(left, func() {
			mus := s.spread(Mem{Base: mean, Index: row, Scale: 4})
			rss := s.spread(Mem{Base: rstd, Index: row, Scale: 4})
			for i := range vectors {
				d := s.load(Mem{Base: dy, Index: offset, Scale: 1, Disp: 64 * i}, m)
				xhat := s.mul(s.sub(s.load(Mem{Base: x, Index: offset, Scale: 1, Disp: 64 * i}, m), mus), rss)
				s.addTo(g[i], s.mul(d, xhat))
				s.addTo(b[i], d)
			}
			INCQ(row)
			ADDQ(stride, offset)
		})
		for i := range vectors {
			s.store(g[i], s.at(dgamma).Offset(64*i), m)
			s.store(b[i], s.at(dbeta).Offset(64*i), m)
		}
	})
	s.end()
}
