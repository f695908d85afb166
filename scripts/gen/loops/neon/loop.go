package main

import (
	"fmt"
	"math"
	"slices"

	"shoal/scripts/gen/internal/a64"
)

// vector is 8 elements in two virtual registers. Two independent chains of operations keep even an in-order processor
// busy.
type vector [2]value

type value int

// loop is a function that processes n elements, 8 at a time. The lowest registers, starting at V0, are fixed and hold
// loop invariants. The rest are assigned to values once their lifetimes are known.
type loop struct {
	f     *a64.File
	fixed int
	next  value
	body  []instruction
}

// instruction is one instruction of the loop body. write receives the result registers, then the source registers.
type instruction struct {
	results, sources []value
	write            func(regs []int)
}

const registers = 32

// begin opens a function and loads its parameters: pointers and n into R0, R1, ... in order, floats into fixed vectors.
func begin(f *a64.File, name, doc string, params ...a64.Param) *loop {
	l := &loop{f: f, next: registers}
	pointers := 0
	for i, p := range params {
		if p.Type == "float32" {
			params[i].Reg = fmt.Sprintf("F%d", l.fixed)
			l.fixed++
		} else {
			params[i].Reg = fmt.Sprintf("R%d", pointers)
			pointers++
		}
	}
	f.Func(name+"128", doc+" n is a positive multiple of 8.", params...)
	for v := range l.fixed {
		f.Op("VDUP V%d.S[0], V%d.S4", v, v)
	}
	return l
}

// all returns a vector that uses the fixed register v for both halves.
func all(v int) vector { return vector{value(v), value(v)} }

// constant returns a vector with x in all lanes.
func (l *loop) constant(x float64) vector {
	l.f.Op("MOVD $%#08x, R19 // %g", math.Float32bits(float32(x)), x)
	return l.spread("R19")
}

// literal is like constant, but makes the vector again in each iteration, so it takes no fixed register.
func (l *loop) literal(x float32) vector {
	v := l.fresh()[0]
	l.body = append(l.body, instruction{[]value{v}, nil, func(r []int) {
		l.f.Op("MOVD $%#08x, R19 // %g", math.Float32bits(x), x)
		l.f.Op("VDUP R19, V%d.S4", r[0])
	}})
	return vector{v, v}
}

// integer returns a vector with n in all lanes.
func (l *loop) integer(n int) vector {
	l.f.Op("MOVD $%d, R19", n)
	return l.spread("R19")
}

func (l *loop) spread(reg string) vector {
	l.f.Op("VDUP %s, V%d.S4", reg, l.fixed)
	l.fixed++
	return all(l.fixed - 1)
}

// scalars loads n float32 values from the address in reg, and broadcasts each to a vector.
func (l *loop) scalars(reg string, n int) []vector {
	var s []vector
	for range n {
		l.f.Op("VLD1R.P 4(%s), [V%d.S4]", reg, l.fixed)
		s = append(s, all(l.fixed))
		l.fixed++
	}
	return s
}

func (l *loop) fresh() vector {
	l.next += 2
	return vector{l.next - 2, l.next - 1}
}

// do applies an instruction to both halves of the vectors.
func (l *loop) do(c a64.Code, x vector, y ...vector) vector {
	to := l.fresh()
	for h := range to {
		sources := []value{x[h]}
		for _, v := range y {
			sources = append(sources, v[h])
		}
		l.body = append(l.body, instruction{[]value{to[h]}, sources, func(r []int) { l.f.Vector(c, r[0], r[1], r[2:]...) }})
	}
	return to
}

func (l *loop) plus(x, y vector) vector { return l.do(a64.FADD, x, y) }
func (l *loop) sub(x, y vector) vector  { return l.do(a64.FSUB, x, y) }
func (l *loop) mul(x, y vector) vector  { return l.do(a64.FMUL, x, y) }
func (l *loop) div(x, y vector) vector  { return l.do(a64.FDIV, x, y) }

// clamp leaves NaN as it is.
func (l *loop) clamp(x, lo, hi vector) vector { return l.do(a64.FMAX, l.do(a64.FMIN, x, hi), lo) }

// load reads the vector that reg points to.
func (l *loop) load(reg string) vector {
	to := l.fresh()
	l.body = append(l.body, instruction{to[:], nil, func(r []int) { l.f.Op("FLDPQ (%s), (F%d, F%d)", reg, r[0], r[1]) }})
	return to
}

// take is like load, but also advances reg to the next vector, as store does.
func (l *loop) take(reg string) vector {
	to := l.fresh()
	l.body = append(l.body, instruction{to[:], nil, func(r []int) {
		l.f.Op("FLDPQ.P 32(%s), (F%d, F%d)", reg, r[0], r[1])
	}})
	return to
}

func (l *loop) store(v vector, reg string) {
	l.body = append(l.body, instruction{nil, v[:], func(r []int) {
		l.f.Op("FSTPQ.P (F%d, F%d), 32(%s)", r[0], r[1], reg)
	}})
}

// end writes the loop and returns. Register n holds the number of elements.
func (l *loop) end(n string) {
	l.repeat(n, 8)
	l.f.Op("RET")
}

// endSum is like end for a row reduction. It sums the terms in 16 lanes, and stores them where register `to` points.
func (l *loop) endSum(n, to string, term func() vector) {
	first := l.fixed
	for range 2 {
		for _, v := range term() {
			acc := int(l.integer(0)[0])
			l.body = append(l.body, instruction{nil, []value{v}, func(r []int) { l.f.Vector(a64.FADD, acc, acc, r[0]) }})
		}
	}
	l.repeat(n, 16)
	l.f.Op("VST1 [V%d.S4, V%d.S4, V%d.S4, V%d.S4], (%s)", first, first+1, first+2, first+3, to)
	l.f.Op("RET")
}

// repeat allocates registers and writes the loop, whose body handles step elements.
func (l *loop) repeat(n string, step int) {
	last := map[value]int{} // where each value is needed for the last time
	for i, in := range l.body {
		for _, v := range in.sources {
			last[v] = i
		}
	}
	var free []int
	for r := registers - 1; r >= l.fixed; r-- {
		free = append(free, r)
	}
	at := map[value]int{}
	reg := func(v value) int {
		if v < registers {
			return int(v)
		}
		return at[v]
	}
	l.f.Label("loop")
	for i, in := range l.body {
		var sources, results []int
		for _, v := range in.sources {
			sources = append(sources, reg(v))
			if v >= registers && last[v] == i && !slices.Contains(free, at[v]) {
				free = append(free, at[v])
			}
		}
		for _, v := range in.results {
			at[v] = free[len(free)-1] // panics where a loop needs more registers than there are
			free = free[:len(free)-1]
			results = append(results, at[v])
		}
		in.write(append(results, sources...))
	}
	l.f.CountDown(n, step, "loop")
}
