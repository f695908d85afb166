package main

import (
	"fmt"

	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// This file generates the code that reads kernel.Compact weights, by AVX2. In all of it, strides are in units of four
// bytes, and codes come with a scale for each 64 values.

const compactSource = "src *byte, srcStride int, scales *float32, scaleStride int, levels *float32"

func compact() {
	GLOBL("nibbles", RODATA|NOPTR)
	for i := range 8 {
		DATA(4*i, U32(nibble(i)))
	}
	for _, coded := range []bool{false, true} {
		expandRows(coded)
		expandColumns(coded)
		stripColumns(coded)
	}
}

// nibble returns the lowest bit of the i-th code in a word.
func nibble(i int) int { return i/2*8 + 4 - i%2*4 }

func formName(coded bool) string {
	if coded {
		return "Codes"
	}
	return "Half"
}

// lookUp turns the codes in the low 4 bits of x's elements into levels. sign must have bit 3 of each in its top bit.
func lookUp(x, sign, low, high reg.VecVirtual) {
	upper := YMM()
	VPERMPS(high, x, upper)
	VPERMPS(low, x, x)
	VBLENDVPS(sign, upper, x, x)
}

func loadLevels() (low, high reg.VecVirtual) {
	levels := load("levels", false)
	low, high = YMM(), YMM()
	VMOVUPS(Mem{Base: levels}, low)
	VMOVUPS(Mem{Base: levels, Disp: 32}, high)
	return low, high
}

// expandRows generates a function that expands a panel in the layout that it has.
func expandRows(coded bool) {
	name := "rows" + formName(coded)
	TEXT(name, NOSPLIT, "func(dst *float32, "+compactSource+", rows, blocks int)")
	Pragma("noescape")
	Doc(name + " expands src (rows, 16*blocks) to dst. A row must lie within one scale's values. rows and blocks " +
		"must be at least 1.")
	dst, src, stride := load("dst", false), load("src", false), load("srcStride", true)
	rows, blocks := load("rows", false), load("blocks", false)
	var scales, scaleStride reg.GPVirtual
	var low, high, shifts, scale reg.VecVirtual
	if coded {
		scales, scaleStride, shifts, scale = load("scales", false), load("scaleStride", true), YMM(), YMM()
		low, high = loadLevels()
		VMOVUPS(NewDataAddr(NewStaticSymbol("nibbles"), 0), shifts)
	}
	far, at, left := GP64(), GP64(), GP64()
	MOVQ(stride, far)
	SHLQ(Imm(4), far)
	Label("row")
	Comment("Hardware prefetchers don't follow rows that are far apart.")
	PREFETCHT0(Mem{Base: src, Index: far, Scale: 1})
	MOVQ(src, at)
	MOVQ(blocks, left)
	if coded {
		PREFETCHT0(Mem{Base: scales, Index: scaleStride, Scale: 8})
		VBROADCASTSS(Mem{Base: scales}, scale)
		ADDQ(scaleStride, scales)
	}
	Label("block")
	width := 16 // bytes of 8 values
	if coded {
		width = 4
	}
	for i := range 2 {
		x, from := YMM(), Mem{Base: at, Disp: i * width}
		if coded {
			sign := YMM()
			VPBROADCASTD(from, x)
			VPSRLVD(shifts, x, x)
			VPSLLD(Imm(28), x, sign)
			lookUp(x, sign, low, high)
			VMULPS(scale, x, x)
		} else {
			VPMOVZXWD(from, x)
			VPSLLD(Imm(16), x, x)
		}
		VMOVUPS(x, Mem{Base: dst, Disp: 32 * i})
	}
	ADDQ(Imm(uint64(2*width)), at)
	ADDQ(Imm(64), dst)
	DECQ(left)
	JNZ(LabelRef("block"))
	ADDQ(stride, src)
	DECQ(rows)
	JNZ(LabelRef("row"))
	VZEROUPPER()
	RET()
}

// eachColumn generates a loop along groups of 8 stored rows, 64 values at a time. It calls use for each column of each
// group, in order, and next after every 64. It transposes whole words, which needs few shuffles per value.
func eachColumn(coded bool, groups int, use func(group, column int, x reg.VecVirtual), next func()) {
	down, blocks := walkBy(load("srcStride", true)), load("blocks", false)
	src := fourApart(load("src", false), down, 2*groups)
	ahead := GP64() // the rows that the next call will read
	MOVQ(src[0], ahead)
	for range 2 * groups {
		down.move(ahead, 4)
	}
	var across walk
	var scales []reg.GPVirtual
	var low, high, scale, mask reg.VecVirtual
	perWord := 2
	if coded {
		across, perWord, scale = walkBy(load("scaleStride", true)), 8, YMM()
		scales = fourApart(load("scales", false), across, 2)
		low, high = loadLevels()
	} else {
		mask = YMM()
		VPCMPEQD(mask, mask, mask)
		VPSLLD(Imm(16), mask, mask)
	}
	bytes := 64 / perWord * 4
	Label("block")
	if coded {
		gather(scale, scales, across)
	}
	for at := 0; at < bytes; at += 16 {
		if at%64 == 0 {
			prefetchRows(ahead, down, 8*groups, at)
		}
		for g := range groups {
			var words [4]reg.VecVirtual
			for i := range words {
				words[i] = YMM()
				VBROADCASTF128(down.from(src[2*g], i, at), words[i])
				VINSERTF128(Imm(1), down.from(src[2*g+1], i, at), words[i], words[i])
			}
			transpose4(words[:], YMM(), YMM(), YMM(), YMM())
			for i := range 4 * perWord {
				x, word := YMM(), words[i/perWord]
				switch bit := uint64(nibble(i % perWord)); {
				case coded:
					sign := YMM()
					VPSRLD(Imm(bit), word, x)
					VPSLLD(Imm(28-bit), word, sign)
					lookUp(x, sign, low, high)
					VMULPS(scale, x, x)
				case i%2 == 0:
					VPSLLD(Imm(16), word, x)
				default:
					VPAND(mask, word, x)
				}
				use(g, at/4*perWord+i, x)
			}
		}
	}
	for _, p := range append(src, ahead) {
		ADDQ(U32(bytes), p)
	}
	next()
	DECQ(blocks)
	JNZ(LabelRef("block"))
}

// fourApart returns n pointers to every fourth row.
func fourApart(first reg.GPVirtual, down walk, n int) []reg.GPVirtual {
	list := []reg.GPVirtual{first}
	for i := 1; i < n; i++ {
		list = append(list, GP64())
		LEAQ(Mem{Base: list[i-1], Index: down.stride, Scale: 4}, list[i])
	}
	return list
}

func prefetchRows(first reg.GPVirtual, down walk, rows, at int) {
	p := GP64()
	MOVQ(first, p)
	for row := range rows {
		PREFETCHT1(down.from(p, row%4, at))
		if row%4 == 3 && row < rows-1 {
			down.move(p, 4)
		}
	}
}

// gather loads the next element of 8 rows. VGATHERDPS is slower on many processors.
func gather(x reg.VecVirtual, rows []reg.GPVirtual, down walk) {
	VBROADCASTSS(down.from(rows[0], 0, 0), x)
	for i := 1; i < 8; i++ {
		one := YMM()
		VBROADCASTSS(down.from(rows[i/4], i%4, 0), one)
		VBLENDPS(Imm(1<<i), one, x, x)
	}
	for _, p := range rows {
		ADDQ(Imm(4), p)
	}
}

// expandColumns generates a function that expands and transposes part of a panel.
func expandColumns(coded bool) {
	name := "columns" + formName(coded)
	TEXT(name, NOSPLIT, "func(dst *float32, "+compactSource+", dstStride, blocks int)")
	Pragma("noescape")
	Doc(name + " writes the transpose of src (8, 64*blocks) to dst. blocks must be at least 1.")
	dst, stride := load("dst", false), load("dstStride", true)
	eachColumn(coded, 1, func(_, column int, x reg.VecVirtual) {
		if column%2 == 0 {
			VMOVUPS(x, Mem{Base: dst})
			return
		}
		VMOVUPS(x, Mem{Base: dst, Index: stride, Scale: 1})
		LEAQ(Mem{Base: dst, Index: stride, Scale: 2}, dst)
	}, func() {})
	VZEROUPPER()
	RET()
}

// stripColumns generates stripNT for compact weights. BF16 is expanded so fast that one chain of multiply-adds would be
// the limit, so it has two.
func stripColumns(coded bool) {
	name, acc := "strip"+formName(coded), []reg.VecVirtual{YMM()}
	if !coded {
		acc = append(acc, YMM())
	}
	TEXT(name, NOSPLIT, "func(c *float32, "+compactSource+", a *float32, blocks int)")
	Pragma("noescape")
	Doc(fmt.Sprintf("%s computes c (%d) += a (64*blocks) * src (%[2]d, 64*blocks)^T. blocks must be at least 1.",
		name, 8*len(acc)))
	each := func(f func(at Mem, v reg.VecVirtual)) {
		c := load("c", false)
		for g, v := range acc {
			f(Mem{Base: c, Disp: 32 * g}, v)
		}
	}
	each(func(at Mem, v reg.VecVirtual) { VMOVUPS(at, v) })
	a := load("a", false)
	eachColumn(coded, len(acc), func(g, column int, x reg.VecVirtual) {
		factor := YMM()
		VBROADCASTSS(Mem{Base: a, Disp: 4 * column}, factor)
		VFMADD231PS(x, factor, acc[g])
	}, func() { ADDQ(U32(4*64), a) })
	each(func(at Mem, v reg.VecVirtual) { VMOVUPS(v, at) })
	VZEROUPPER()
	RET()
}
