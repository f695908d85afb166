package main

import (
	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// nextRow advances rstd by one element, and the matrices by stride.
func nextRow(rstd, stride reg.GPVirtual, matrices ...reg.GPVirtual) {
	ADDQ(Imm(4), rstd)
	for _, p := range matrices {
		LEAQ(Mem{Base: p, Index: stride, Scale: 4}, p)
	}
}

func (s *set) rmsNorm() {
	p := s.begin("rmsNorm", "(y, rstd, x, gamma *float32, rows, cols int, n, eps float32)",
		"n is cols as a float; rows > 0.", "y", "rstd", "x", "gamma", "rows", "cols")
	y, rstd, x, gamma, rows, cols := p[0], p[1], p[2], p[3], p[4], p[5]
	s.times(rows, func() {
		squares := s.zeros()
		s.row(cols, func(m *mask) {
			v := s.load(s.at(x), m)
			s.addTo(squares, s.mul(v, v))
		})
		rs := s.rstd(squares, Mem{Base: rstd})
		s.row(cols, func(m *mask) { s.store(s.mul(s.mul(s.load(s.at(x), m), rs), s.load(s.at(gamma), m)), s.at(y), m) })
		nextRow(rstd, cols, x, y)
	})
	s.end()
}

func (s *set) rmsNormBackward() {
	p := s.begin("rmsNormBackward", "(dx, dy, x, rstd, gamma *float32, rows, cols int, n float32)",
		"n is cols as a float; rows > 0.", "dx", "dy", "x", "rstd", "gamma", "rows", "cols")
	dx, dy, x, rstd, gamma, rows, cols := p[0], p[1], p[2], p[3], p[4], p[5], p[6]
	s.times(rows, func() {
		rs, total := s.spread(Mem{Base: rstd}), s.zeros()
		g := func(m *mask) vector { return s.mul(s.load(s.at(dy), m), s.load(s.at(gamma), m)) }
		xhat := func(m *mask) vector { return s.mul(s.load(s.at(x), m), rs) }
		s.row(cols, func(m *mask) { s.addTo(total, s.exists(s.mul(g(m), xhat(m)), m)) })
		gx := s.fold(total, sum)
		VDIVSS(paramAddr("n"), gx, gx)
		meanGX := s.spread(gx)
		s.row(cols, func(m *mask) { s.store(s.mul(s.sub(g(m), s.mul(xhat(m), meanGX)), rs), s.at(dx), m) })
		nextRow(rstd, cols, dx, dy, x)
	})
	s.end()
}

func (s *set) rmsColumns() {
	p := s.begin("rmsColumns", "(dgamma, dy, x, rstd *float32, cols, stride, rows int)",
		"it continues the chains of dgamma over rows > 0.", "dgamma", "dy", "x", "rstd", "cols", "stride", "rows")
	dgamma, dy, x, rstd, cols, stride, rows := p[0], p[1], p[2], p[3], p[4], p[5], p[6]
	s.times(rows, func() {
		rs := s.spread(Mem{Base: rstd})
		s.row(cols, func(m *mask) {
			term := s.mul(s.mul(s.load(s.at(x), m), rs), s.load(s.at(dy), m))
			s.store(s.plus(s.load(s.at(dgamma), m), term), s.at(dgamma), m)
		})
		nextRow(rstd, stride, dy, x)
	})
	s.end()
}
