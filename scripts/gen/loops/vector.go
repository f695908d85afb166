package main

import (
	"fmt"
	"math"

	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// vector is normally 16 float32, the lanes of a row reduction: one AVX-512 register or two AVX2 registers. Elementwise
// methods also accept more registers, to interleave several vectors. A short AVX2 tail uses a single register for the
// first 8 lanes, and a broadcast number is always a single register.
type vector []reg.VecVirtual

// set is an instruction set.
type set struct {
	name   string
	zmm    bool
	labels int // numbers the loops of a function

	j, left reg.GPVirtual // the innermost loop's byte offset in the row, and its remaining elements
}

// mask says which elements of the last, partial vector exist: nil means all.
type mask struct {
	k      reg.OpmaskVirtual // AVX-512
	halves vector            // AVX2
}

func (s *set) vec() vector {
	if s.zmm {
		return vector{ZMM()}
	}
	return vector{YMM(), YMM()}
}

// registers returns n new registers.
func (s *set) registers(n int) (v vector) {
	for range n {
		v = append(v, s.vec()[0])
	}
	return v
}

// bytes returns the size of a register.
func (s *set) bytes() int {
	if s.zmm {
		return 64
	}
	return 32
}

// half returns the part of operand b that goes with register h of a vector. b is a vector or a table constant. A
// shorter vector is repeated.
func half(b any, h int) Op {
	switch b := b.(type) {
	case vector:
		return b[h%len(b)]
	case Mem:
		return b
	}
	panic(fmt.Sprintf("no operand: %T", b))
}

// each applies a three-operand instruction: the result is a new vector, b is a vector or a constant.
func (s *set) each(op func(...Op), a vector, b any) vector {
	n := len(a)
	if b, ok := b.(vector); ok {
		n = max(n, len(b))
	}
	v := s.registers(n)
	for h := range v {
		op(half(b, h), half(a, h), v[h])
	}
	return v
}

func (s *set) mul(a vector, b any) vector  { return s.each(VMULPS, a, b) }
func (s *set) plus(a vector, b any) vector { return s.each(VADDPS, a, b) }
func (s *set) sub(a vector, b any) vector  { return s.each(VSUBPS, a, b) }
func (s *set) div(a vector, b any) vector  { return s.each(VDIVPS, a, b) }

// minusProduct sets x to x - a*b. a*b must be exact, so that fusing doesn't change the result.
func (s *set) minusProduct(x, a vector, b any) vector {
	for h := range x {
		VFNMADD231PS(half(b, h), a[h], x[h])
	}
	return x
}

// above computes "if x < lo { x = lo }", below "if x > hi { x = hi }", and greater "if x > m { m = x }". On NaN, VMAXPS
// and VMINPS return their second source. So above and below keep a NaN in x, and greater ignores it.
func (s *set) above(x, lo vector) vector  { return s.each(VMAXPS, lo, x) }
func (s *set) below(x, hi vector) vector  { return s.each(VMINPS, hi, x) }
func (s *set) greater(m, x vector) vector { return s.each(VMAXPS, x, m) }

// addTo adds each of the vectors in x to acc.
func (s *set) addTo(acc, x vector) {
	for h := range x {
		to := acc[h%len(acc)]
		VADDPS(x[h], to, to)
	}
}

func (s *set) move(dst vector, src any) {
	for h := range dst {
		VMOVUPS(half(src, h), dst[h])
	}
}

func (s *set) negate(x vector) vector {
	if s.zmm {
		return s.each(VPXORD, x, i(math.MinInt32))
	}
	return s.each(func(o ...Op) { VPXOR(o[0], o[1], o[2]) }, x, i(math.MinInt32))
}

// load reads a vector; elements that the mask excludes are 0 and not touched in memory.
func (s *set) load(from Mem, m *mask) vector { return s.loads(1, from, m) }

// loads reads several consecutive vectors.
func (s *set) loads(vectors int, from Mem, m *mask) (v vector) {
	for h := range vectors * s.width(m) {
		v = append(v, s.loadPart(from, m, h)...)
	}
	return v
}

// loadPart reads register h of the vectors at from.
func (s *set) loadPart(from Mem, m *mask, h int) vector {
	from, v := from.Offset(s.bytes()*h), s.registers(1)
	switch {
	case m == nil:
		VMOVUPS(from, v[0])
	case s.zmm:
		VMOVUPS_Z(from, m.k, v[0])
	default:
		VMASKMOVPS(from, m.halves[h], v[0])
	}
	return v
}

func (s *set) store(v vector, to Mem, m *mask) {
	if m != nil {
		v = v[:s.width(m)]
	}
	for h := range v {
		s.storePart(v[h:], to, m, h)
	}
}

// storePart writes x[0] as register h of the vectors at to.
func (s *set) storePart(x vector, to Mem, m *mask, h int) {
	to = to.Offset(s.bytes() * h)
	switch {
	case m == nil || h+1 < len(m.halves):
		VMOVUPS(x[0], to)
	case s.zmm:
		VMOVUPS(x[0], m.k, to)
	default:
		s.storeRest(x[0], to, len(m.halves) == 1)
	}
}

// storeRest writes the part of a row's last s.left bytes that an earlier register has not written. It stores 4, 2 and 1
// elements separately, at one cycle each, because a masked AVX2 store takes a dozen cycles on some processors. Only the
// first register can be written whole.
func (s *set) storeRest(x reg.VecVirtual, to Mem, first bool) {
	s.labels++
	label := func(name string) string { return fmt.Sprintf("%s%d", name, s.labels) }
	part, quarter, single, done := label("part"), label("quarter"), label("single"), label("stored")
	if first {
		TESTQ(U32(32), s.left)
		JZ(LabelRef(part))
		VMOVUPS(x, to)
		JMP(LabelRef(done))
		Label(part)
	}
	at, rest := GP64(), XMM()
	LEAQ(to, at)
	VMOVUPS(x.AsX(), rest)
	TESTQ(U32(16), s.left)
	JZ(LabelRef(quarter))
	VMOVUPS(rest, Mem{Base: at})
	VEXTRACTF128(Imm(1), x.AsY(), rest)
	ADDQ(Imm(16), at)
	Label(quarter)
	TESTQ(U32(8), s.left)
	JZ(LabelRef(single))
	VMOVLPS(rest, Mem{Base: at})
	VPERMILPS(Imm(0b1110), rest, rest)
	ADDQ(Imm(8), at)
	Label(single)
	TESTQ(U32(4), s.left)
	JZ(LabelRef(done))
	VMOVSS(rest, Mem{Base: at})
	Label(done)
}

// keep returns x where the mask has elements, other elsewhere.
func (s *set) keep(x, other vector, m *mask) vector {
	if m == nil {
		return x
	}
	v := s.registers(len(x))
	for h := range v {
		if s.zmm {
			VBLENDMPS(x[h], half(other, h), m.k, v[h])
		} else {
			VBLENDVPS(m.halves[h], x[h], half(other, h), v[h])
		}
	}
	return v
}

// exists returns x where the mask has elements, 0 elsewhere.
func (s *set) exists(x vector, m *mask) (v vector) {
	for h := range x {
		v = append(v, s.existsPart(x[h:], m, h)...)
	}
	return v
}

// existsPart is like exists for x[0], which is register h of a vector.
func (s *set) existsPart(x vector, m *mask, h int) vector {
	if m == nil {
		return x[:1]
	}
	v := s.registers(1)
	if s.zmm {
		VMOVUPS_Z(x[0], m.k, v[0])
	} else {
		VANDPS(m.halves[h], x[0], v[0])
	}
	return v
}

// VCMPPS predicates. Only unordered, notBelow and notBelowOrEqual are true for NaN.
const (
	equal           = 0
	unordered       = 3
	notBelow        = 5
	notBelowOrEqual = 6
	ordered         = 7
	above           = 30
)

// where returns x in the lanes where the comparison of a with b holds, and other in the rest.
func (s *set) where(a vector, compare uint64, b, x, other vector) vector {
	v := s.registers(len(a))
	for h := range v {
		if s.zmm {
			k := K()
			VCMPPS(Imm(compare), half(b, h), a[h], k)
			VBLENDMPS(half(x, h), half(other, h), k, v[h])
		} else {
			k := YMM()
			VCMPPS(Imm(compare), half(b, h), a[h], k)
			VBLENDVPS(k, half(x, h), half(other, h), v[h])
		}
	}
	return v
}

// constant loads a constant into a register.
func (s *set) constant(m Mem) vector {
	v := s.registers(1)
	VMOVUPS(m, v[0])
	return v
}

func (s *set) zeros() vector {
	v := s.vec()
	s.move(v, f(0))
	return v
}

// spread copies one float32, in memory or in the low lane of a register, to all lanes.
func (s *set) spread(from Op) vector {
	v := s.registers(1)
	VBROADCASTSS(from, v[0])
	return v
}

// number broadcasts the float32 at m for use in a loop. AVX-512 keeps it in a register; AVX2 has few, and reloads it
// each time.
func (s *set) number(m Mem) func() vector {
	read := func() vector { return s.spread(m) }
	if s.zmm {
		kept := read()
		return func() vector { return kept }
	}
	return read
}

// fold reduces the lanes by the tree 16 -> 8 -> 4 -> 2 -> 1 with op(high, low, result).
func (s *set) fold(v vector, op func(high, low, to Op)) reg.VecVirtual {
	y, x := YMM(), XMM()
	if s.zmm {
		VEXTRACTF64X4(Imm(1), v[0], y)
		op(y, v[0].AsY(), y)
	} else {
		op(v[1], v[0], y)
	}
	VEXTRACTF128(Imm(1), y, x)
	op(x, y.AsX(), x)
	for _, order := range []uint64{0b1110, 0b01} {
		high := XMM()
		VPERMILPS(Imm(order), x, high)
		op(high, x, x)
	}
	return x
}

func sum(high, low, to Op)     { VADDPS(high, low, to) }
func maximum(high, low, to Op) { VMAXPS(low, high, to) }

// begin opens a function and returns its parameters that are pointers or integers.
func (s *set) begin(name, signature, doc string, params ...string) []reg.GPVirtual {
	TEXT(name+s.name, NOSPLIT, "func"+signature)
	Pragma("noescape")
	Doc(fmt.Sprintf("%s%s is %sGeneric: %s", name, s.name, name, doc))
	var regs []reg.GPVirtual
	for _, q := range params {
		regs = append(regs, Load(Param(q), GP64()).(reg.GPVirtual))
	}
	s.j, s.left, s.labels = GP64(), GP64(), 0
	return regs
}

func (s *set) end() {
	VZEROUPPER()
	RET()
}

// param returns a float32 parameter in all lanes.
func (s *set) param(name string) vector { return s.spread(paramAddr(name)) }

func paramAddr(name string) Mem {
	p, err := Param(name).Resolve()
	if err != nil {
		panic(err)
	}
	return p.Addr
}

// row calls body for each vector of a row of n elements, and once with a mask if n is not a multiple of 16; s.j is the
// offset of the vector.
func (s *set) row(n reg.GPVirtual, body func(m *mask)) {
	s.rowBy(n, 1, func(_ int, m *mask) { body(m) })
}

// rowBy is like row, but unrolled. body first gets unroll vectors at a time, then half as many, down to one.
func (s *set) rowBy(n reg.GPVirtual, unroll int, body func(vectors int, m *mask)) {
	s.labels++
	label := func(name string) string { return fmt.Sprintf("%s%d", name, s.labels) }
	done, tail := label("done"), label("tail")
	XORQ(s.j, s.j)
	MOVQ(n, s.left)
	for vectors := unroll; vectors > 0; vectors /= 2 {
		loop, next := label(fmt.Sprintf("vectors%d", vectors)+"x"), tail
		if vectors > 1 {
			next = label(fmt.Sprintf("fewer%dx", vectors))
		}
		SUBQ(Imm(uint64(16*vectors)), s.left)
		JLT(LabelRef(next))
		Label(loop)
		body(vectors, nil)
		ADDQ(U32(uint32(64*vectors)), s.j) // Imm picks 16 bits from 256 up, which ADDQ doesn't accept
		SUBQ(Imm(uint64(16*vectors)), s.left)
		JGE(LabelRef(loop))
		Label(next)
		ADDQ(Imm(uint64(16*vectors)), s.left)
	}
	JZ(LabelRef(done))
	if !s.zmm {
		short := label("short")
		CMPQ(s.left, Imm(8))
		JLE(LabelRef(short))
		body(1, s.mask(2))
		JMP(LabelRef(done))
		Label(short)
	}
	body(1, s.mask(1))
	Label(done)
}

// rowWide is like rowBy, for exponentials. These are long dependency chains, so it interleaves several. AVX2 has enough
// registers for only two vectors.
func (s *set) rowWide(n reg.GPVirtual, unroll int, body func(vectors int, m *mask)) {
	if !s.zmm {
		unroll = 2
	}
	s.rowBy(n, unroll, body)
}

// wholes calls body for each vector of n elements, a positive multiple of 16.
func (s *set) wholes(n reg.GPVirtual, body func()) {
	s.labels++
	loop := fmt.Sprintf("wholes%d", s.labels)
	XORQ(s.j, s.j)
	Label(loop)
	body()
	ADDQ(Imm(64), s.j)
	SUBQ(Imm(16), n)
	JNZ(LabelRef(loop))
}

// mask returns a mask for s.left elements in the given number of registers. It converts s.left to bytes.
func (s *set) mask(registers int) *mask {
	at := GP64()
	LEAQ(NewDataAddr(NewStaticSymbol(masksName), 64), at)
	SHLQ(Imm(2), s.left)
	SUBQ(s.left, at)
	if s.zmm {
		z, k := ZMM(), K()
		VMOVDQU32(Mem{Base: at}, z)
		VPTESTMD(z, z, k)
		return &mask{k: k}
	}
	m := &mask{halves: s.registers(registers)}
	for h, y := range m.halves {
		VMOVUPS(Mem{Base: at, Disp: 32 * h}, y)
	}
	return m
}

// width returns how many registers a vector has, under a mask if there is one.
func (s *set) width(m *mask) int {
	if m != nil && !s.zmm {
		return len(m.halves)
	}
	return len(s.vec())
}

// at returns the current vector of the row that p points to.
func (s *set) at(p reg.GPVirtual) Mem { return Mem{Base: p, Index: s.j, Scale: 1} }

// times emits a loop that runs body count times. count must be positive and is overwritten.
func (s *set) times(count reg.GPVirtual, body func()) {
	s.labels++
	loop := fmt.Sprintf("rows%d", s.labels)
	Label(loop)
	body()
	DECQ(count)
	JNZ(LabelRef(loop))
}
