package main

import (
	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

// strip is a generated function for single-row products. It walks along 8 stored rows of B, 16 elements at a time. It
// is memory-bound, so the AVX-512 path uses the same AVX2 code.
type strip struct {
	c, a, blocks reg.GPVirtual
	b            [4]reg.GPVirtual // rows 0, 4, 8 and 12; the last two are for prefetching
	down         walk
}

func beginStrip(name, doc string) *strip {
	TEXT(name, NOSPLIT, "func(c, a, b *float32, ldb, blocks int)")
	Pragma("noescape")
	Doc(name + " computes " + doc + ", by AVX2 and FMA. blocks must be at least 1.")
	s := &strip{c: load("c", false), a: load("a", false), blocks: load("blocks", false), down: walkBy(load("ldb", true))}
	s.b[0] = load("b", false)
	for i := 1; i < len(s.b); i++ {
		s.b[i] = GP64()
		LEAQ(Mem{Base: s.b[i-1], Index: s.down.stride, Scale: 4}, s.b[i])
	}
	return s
}

func (s *strip) at(row, element int) Mem { return s.down.from(s.b[row/4], row%4, 4*element) }

// loop emits body for each block, and moves along with B. It prefetches the next strip.
func (s *strip) loop(along reg.GPVirtual, body func()) {
	Label("block")
	for row := 8; row < 16; row++ {
		PREFETCHT1(s.at(row, 0))
	}
	body()
	for _, p := range append(s.b[:], along) {
		ADDQ(Imm(64), p)
	}
	DECQ(s.blocks)
	JNZ(LabelRef("block"))
}

func stripNN() {
	s := beginStrip("stripNN", "c (16*blocks) += a (8) * b (8, 16*blocks)")
	var a [8]reg.VecVirtual
	for p := range a {
		a[p] = YMM()
		VBROADCASTSS(Mem{Base: s.a, Disp: 4 * p}, a[p])
	}
	s.loop(s.c, func() {
		for j := 0; j < 16; j += 8 {
			acc := YMM()
			VMOVUPS(Mem{Base: s.c, Disp: 4 * j}, acc)
			for p := range a {
				VFMADD231PS(s.at(p, j), a[p], acc)
			}
			VMOVUPS(acc, Mem{Base: s.c, Disp: 4 * j})
		}
	})
	VZEROUPPER()
	RET()
}

func stripNT() {
	s := beginStrip("stripNT", "c (8) += a (16*blocks) * b (8, 16*blocks)^T")
	acc, a := YMM(), YMM()
	VMOVUPS(Mem{Base: s.c}, acc)
	s.loop(s.a, func() {
		for p := 0; p < 16; p += 4 {
			var b [4]reg.VecVirtual
			for i := range b {
				b[i] = YMM()
				VBROADCASTF128(s.at(i, p), b[i])
				VINSERTF128(Imm(1), s.at(i+4, p), b[i], b[i])
			}
			transpose4(b[:], YMM(), YMM(), YMM(), YMM())
			for i := range b {
				VBROADCASTSS(Mem{Base: s.a, Disp: 4 * (p + i)}, a)
				VFMADD231PS(b[i], a, acc)
			}
		}
	})
	VMOVUPS(acc, Mem{Base: s.c})
	VZEROUPPER()
	RET()
}
