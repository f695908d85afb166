package main

import (
	"math"

	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/operand"

	"shoal/internal/coeff"
)

// expOf returns e^x.
func (s *set) expOf(x vector, lo, hi func() vector) vector {
	return s.exp(s.above(s.below(x, hi()), lo()), false)
}

// expFalling returns e^x for x <= 0.
func (s *set) expFalling(x vector, lo func() vector) vector { return s.exp(s.above(x, lo()), true) }

// exp returns e^x and overwrites x. x must be within the limits, and at most 0 if falling. AVX-512 can multiply by any
// 2^n, so it is also right below the lower limit, except that some x below -2^47 give +Inf.
func (s *set) exp(x vector, falling bool) vector {
	n, timesPow2 := s.nearest(s.mul(x, f(coeff.Log2e)), falling)
	r := s.sub(s.minusProduct(x, n, f(coeff.Ln2Hi)), s.mul(n, f(coeff.Ln2Lo)))
	q := s.plus(s.mul(r, f(coeff.Exp6)), f(coeff.Exp5))
	for _, c := range []float64{coeff.Exp4, coeff.Exp3, coeff.Exp2} {
		q = s.plus(s.mul(q, r), f(c))
	}
	for h := range q { // one by one, so that fewer registers are in use at a time
		square := s.registers(1)[0]
		VMULPS(r[h], r[h], square)
		VMULPS(square, q[h], q[h])
	}
	return timesPow2(s.plus(s.plus(q, r), f(1)))
}

// limits returns the bounds of the exponential's argument.
func (s *set) limits() (lo, hi func() vector) {
	return s.number(f(coeff.ExpMin)), s.number(f(coeff.ExpMax))
}

// nearest returns n, x rounded to an integer with ties to even, and a function that multiplies by 2^n.
//
// AVX-512 has an instruction for each. Its rounding may give -0 where Go gives +0, which changes no result here. Its
// scaling rounds once, like Go's second multiplication. AVX2 multiplies twice, as Go does; if n <= 0, the second factor
// can be a constant.
func (s *set) nearest(x vector, falling bool) (n vector, timesPow2 func(y vector) vector) {
	if s.zmm {
		const evenQuiet = 8
		n = s.registers(len(x))
		for h := range n {
			VRNDSCALEPS(Imm(evenQuiet), x[h], n[h])
		}
		return n, func(y vector) vector { return s.each(VSCALEFPS, y, n) }
	}
	t := s.plus(x, f(coeff.RoundBit))
	return s.sub(t, f(coeff.RoundBit)), func(y vector) vector {
		if falling {
			const up = 64 // so that the first product is not subnormal
			return s.mul(s.mul(y, s.pow2(t, up)), f(math.Ldexp(1, -up)))
		}
		var product vector
		for h := range y { // one by one, as above
			y, t := y[h:h+1], t[h:h+1]
			half := s.shift(VPSRAD, 1, t)
			product = append(product, s.mul(s.mul(y, s.pow2(half, 0)), s.pow2(s.each(VPSUBD, t, half), 0))...)
		}
		return product
	}
}

// pow2 returns 2^(k+up). Only the low 9 bits of k count; the higher bits are left over from coeff.RoundBit.
func (s *set) pow2(k vector, up int32) vector {
	return s.each(VPADDD, s.shift(VPSLLD, 23, k), i((127+up)<<23))
}

func (s *set) shift(op func(...Op), bits uint64, x vector) vector {
	v := s.registers(len(x))
	for h := range v {
		op(Imm(bits), x[h], v[h])
	}
	return v
}

// minusU2 returns GELU's -2u, and x^2.
func (s *set) minusU2(x vector) (v, sq vector) {
	sq = s.mul(x, x)
	return s.negate(s.mul(x, s.plus(s.mul(sq, f(coeff.GeluB)), f(coeff.GeluA)))), sq
}

func (s *set) add() {
	p := s.begin("add", "(y, a, b *float32, n int)", "y = a + b.", "y", "a", "b", "n")
	s.row(p[3], func(m *mask) { s.store(s.plus(s.load(s.at(p[1]), m), s.load(s.at(p[2]), m)), s.at(p[0]), m) })
	s.end()
}

func (s *set) scale() {
	p := s.begin("scale", "(y, x *float32, n int, by float32)", "y = x * by.", "y", "x", "n")
	by := s.param("by")
	s.row(p[2], func(m *mask) { s.store(s.mul(s.load(s.at(p[1]), m), by), s.at(p[0]), m) })
	s.end()
}

func (s *set) relu() {
	p := s.begin("relu", "(y, x *float32, n int)", "y = x, and 0 where x <= 0.", "y", "x", "n")
	zero := s.constant(f(0))
	s.row(p[2], func(m *mask) {
		x := s.load(s.at(p[1]), m)
		s.store(s.where(x, notBelowOrEqual, zero, x, zero), s.at(p[0]), m)
	})
	s.end()
}

func (s *set) reluBackward() {
	p := s.begin("reluBackward", "(dx, x, dy *float32, n int)", "dx = dy where x > 0, else 0.", "dx", "x", "dy", "n")
	zero := s.constant(f(0))
	s.row(p[3], func(m *mask) {
		s.store(s.where(s.load(s.at(p[1]), m), above, zero, s.load(s.at(p[2]), m), zero), s.at(p[0]), m)
	})
	s.end()
}

func (s *set) gelu() {
	p := s.begin("gelu", "(y, x *float32, n int)", "y = gelu(x).", "y", "x", "n")
	lo, hi := s.limits()
	s.rowWide(p[2], 4, func(vectors int, m *mask) {
		x := s.loads(vectors, s.at(p[1]), m)
		v, _ := s.minusU2(x)
		e := s.plus(s.expOf(v, lo, hi), f(1))
		if !s.zmm { // AVX2 has too few registers to keep x
			x = s.loads(vectors, s.at(p[1]), m)
		}
		s.store(s.div(x, e), s.at(p[0]), m)
	})
	s.end()
}

func (s *set) geluBackward() {
	p := s.begin("geluBackward", "(dx, x, dy *float32, n int)", "dx = dy * gelu'(x).", "dx", "x", "dy", "n")
	lo, hi := s.limits()
	least, most, one := s.number(f(-coeff.GeluX)), s.number(f(coeff.GeluX)), s.number(f(1))
	s.rowWide(p[3], 4, func(vectors int, m *mask) {
		within := func() vector { return s.above(s.below(s.loads(vectors, s.at(p[1]), m), most()), least()) }
		x := within()
		v, sq := s.minusU2(x)
		e := s.expOf(v, lo, hi)
		sigmoid := s.div(one(), s.plus(e, one()))
		if !s.zmm { // AVX2 has too few registers to keep x and sq
			x = within()
			sq = s.mul(x, x)
		}
		slope := s.plus(s.mul(sq, f(coeff.GeluC)), f(coeff.GeluA))
		d := s.plus(s.mul(s.mul(x, s.mul(e, sigmoid)), slope), one())
		s.store(s.mul(s.loads(vectors, s.at(p[2]), m), s.mul(sigmoid, d)), s.at(p[0]), m)
	})
	s.end()
}

// normalCDF returns the normal distribution function and exp(-x^2/2). It loads x whenever it needs it, to save
// registers.
func (s *set) normalCDF(x func() vector) (cdf, e vector) {
	v := x()
	e = s.expFalling(s.mul(s.mul(v, v), f(-0.5)), s.number(f(coeff.ExpMin)))
	v = x()
	abs := s.greater(v, s.negate(v))
	t := s.div(s.constant(f(1)), s.plus(s.mul(abs, f(0.25)), f(1)))
	q := s.mul(t, f(float64(coeff.NormalTail[0])))
	for _, c := range coeff.NormalTail[1:] {
		q = s.mul(s.plus(q, f(float64(c))), t)
	}
	tail := s.mul(q, e)
	v = x()
	for h := range tail { // one by one, as in exp
		tail := tail[h : h+1]
		cdf = append(cdf, s.where(v[h:h+1], above, s.constant(f(0)), s.sub(s.constant(f(1)), tail), tail)...)
	}
	return cdf, e
}

func (s *set) geluErf() {
	p := s.begin("geluErf", "(y, x *float32, n int)", "y = x * cdf(x).", "y", "x", "n")
	s.rowWide(p[2], 4, func(vectors int, m *mask) {
		x := func() vector { return s.loads(vectors, s.at(p[1]), m) }
		cdf, _ := s.normalCDF(x)
		s.store(s.mul(x(), cdf), s.at(p[0]), m)
	})
	s.end()
}

func (s *set) geluErfBackward() {
	p := s.begin("geluErfBackward", "(dx, x, dy *float32, n int)", "dx = dy * gelu'(x).", "dx", "x", "dy", "n")
	s.rowWide(p[3], 4, func(vectors int, m *mask) {
		x := func() vector { return s.loads(vectors, s.at(p[1]), m) }
		cdf, e := s.normalCDF(x)
		slope := s.plus(cdf, s.mul(s.mul(x(), e), f(coeff.InvSqrt2Pi)))
		s.store(s.mul(s.loads(vectors, s.at(p[2]), m), slope), s.at(p[0]), m)
	})
	s.end()
}

func (s *set) swiGLU() {
	p := s.begin("swiGLU", "(y, gate, up *float32, n int)", "y = silu(gate) * up.", "y", "gate", "up", "n")
	y, gate, up := s.at(p[0]), s.at(p[1]), s.at(p[2])
	lo, hi := s.limits()
	s.rowWide(p[3], 4, func(vectors int, m *mask) {
		e := s.plus(s.expOf(s.negate(s.loads(vectors, gate, m)), lo, hi), f(1))
		s.store(s.mul(s.div(s.loads(vectors, gate, m), e), s.loads(vectors, up, m)), y, m)
	})
	s.end()
}

func (s *set) swiGLUBackward() {
	p := s.begin("swiGLUBackward", "(dgate, dup, gate, up, dy *float32, n int)", "either output may be dy.",
		"dgate", "dup", "gate", "up", "dy", "n")
	dgate, dup, gate, up, dy := s.at(p[0]), s.at(p[1]), s.at(p[2]), s.at(p[3]), s.at(p[4])
	lo, hi := s.limits()
	one := s.number(f(1))
	s.rowWide(p[5], 4, func(vectors int, m *mask) {
		e := s.plus(s.expOf(s.negate(s.loads(vectors, gate, m)), lo, hi), f(1))
		sigmoids := s.div(one(), e)
		for h := range sigmoids {
			sigmoid, d := sigmoids[h:h+1], s.loadPart(dy, m, h)
			silu := s.mul(s.loadPart(gate, m, h), sigmoid)
			slope := s.plus(sigmoid, s.mul(silu, s.sub(one(), sigmoid)))
			s.storePart(s.mul(s.mul(d, s.loadPart(up, m, h)), slope), dgate, m, h)
			s.storePart(s.mul(d, silu), dup, m, h)
		}
	})
	s.end()
}

func (s *set) sumColumns() {
	p := s.begin("sumColumns", "(t, x *float32, cols, stride, count int)",
		"t[c] = x[c] + x[c+stride] + ..., count > 0 terms from 0.", "t", "x", "cols", "stride")
	SHLQ(Imm(2), p[3])
	s.row(p[2], func(m *mask) {
		acc, at, count := s.zeros(), GP64(), GP64()
		Load(Param("count"), count)
		LEAQ(s.at(p[1]), at)
		s.times(count, func() {
			s.addTo(acc, s.load(Mem{Base: at}, m))
			ADDQ(p[3], at)
		})
		s.store(acc, s.at(p[0]), m)
	})
	s.end()
}
