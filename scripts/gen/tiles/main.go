// Command tiles writes the amd64 assembly of kernel/cpu/gemm: tiles for AVX-512 and AVX2 with FMA, a transposition and
// copies. kernel/cpu/generate.sh runs it.
package main

import (
	"fmt"

	. "github.com/mmcloughlin/avo/build"
	. "github.com/mmcloughlin/avo/operand"
	"github.com/mmcloughlin/avo/reg"
)

const (
	// With two vectors per row a loaded element of A serves two multiplications; 24 accumulators of 32 registers.
	wideRows512 = 12
	// With one vector per row, a tile covers an attention block of 16 positions.
	narrowRows512 = 16
	rows256       = 6 // 12 accumulators of 16 registers
)

func main() {
	ConstraintExpr("!noasm")
	for rows := 1; rows <= wideRows512; rows++ {
		tile512(rows, 2)
	}
	for rows := 1; rows <= narrowRows512; rows++ {
		tile512(rows, 1)
	}
	for rows := 1; rows <= wideRows512; rows++ {
		panel512(rows)
		rows512(rows)
		cols512(rows)
	}
	iota8()
	for rows := 1; rows <= rows256; rows++ {
		tile256(rows, 2)
	}
	for rows := 1; rows <= rows256; rows++ {
		tile256(rows, 1)
	}
	for rows := 1; rows <= rows256; rows++ {
		panel256(rows)
	}
	transpose8()
	copy16()
	copy8()
	stripNN()
	stripNT()
	compact()
	spin("spin512", wideRows512*2, func() reg.VecVirtual { return ZMM() }, func(v reg.VecVirtual) { VPXORD(v, v, v) })
	spin("spin256", rows256*2, func() reg.VecVirtual { return YMM() }, func(v reg.VecVirtual) { VXORPS(v, v, v) })
	Generate()
}

const tileSignature = "func(k int, a *float32, ars, acs int, b *float32, brs int, c *float32, ldc, cols int, load bool)"

// tile is what the tiles of both instruction sets share: parameters, pointers and the order of the loop.
type tile struct {
	rows, vecs int
	bytes      int // per vector
	acc        [][]reg.VecVirtual

	a          []reg.GPVirtual // one pointer for each four rows of A
	down       walk            // A's row stride
	acs, acs5  reg.GPVirtual   // A's column stride, times 1 and times 5
	b, brs     reg.GPVirtual
	c, ldc, k  reg.GPVirtual
	vec        func() reg.VecVirtual
	clear      func(v reg.VecVirtual)
	loadC      func(j int, from Mem, v reg.VecVirtual)
	storeC     func(j int, v reg.VecVirtual, to Mem)
	accumulate func(t *tile)
}

func load(param string, bytes bool) reg.GPVirtual {
	r := Load(Param(param), GP64()).(reg.GPVirtual)
	if bytes {
		SHLQ(Imm(2), r)
	}
	return r
}

// begin opens the function and loads the parameters, except cols.
func (t *tile) begin(name, doc string) {
	TEXT(name, NOSPLIT, tileSignature)
	Pragma("noescape")
	Doc(fmt.Sprintf("%s continues the chains of a tile of %d rows and %s.", name, t.rows, doc))
	t.k = load("k", false)
	t.pointers()
	t.acs, t.acs5 = load("acs", true), GP64()
	LEAQ(Mem{Base: t.acs, Index: t.acs, Scale: 4}, t.acs5)
	t.b, t.brs = load("b", false), load("brs", true)
	t.c, t.ldc = load("c", false), load("ldc", true)
}

// pointers sets up the pointers to the rows of A.
func (t *tile) pointers() {
	t.down = walkBy(load("ars", true))
	t.a = []reg.GPVirtual{load("a", false)}
	for i := 4; i < t.rows; i += 4 {
		next := GP64()
		LEAQ(Mem{Base: t.a[len(t.a)-1], Index: t.down.stride, Scale: 4}, next)
		t.a = append(t.a, next)
	}
}

// rowA returns the address of A's element in row i of the tile at the current step.
func (t *tile) rowA(i int) Mem { return t.down.from(t.a[i/4], i%4, 0) }

// eachC calls f for every vector of the tile of C, row by row.
func (t *tile) eachC(f func(i, j int, at Mem)) {
	row := GP64()
	MOVQ(t.c, row)
	for i := range t.rows {
		for j := range t.vecs {
			f(i, j, Mem{Base: row, Disp: j * t.bytes})
		}
		if i < t.rows-1 {
			ADDQ(t.ldc, row)
		}
	}
}

// ahead prefetches the next tile of C, below this one, so that its loads and stores don't stall.
func (t *tile) ahead() {
	row := GP64()
	IMUL3Q(Imm(uint64(t.rows)), t.ldc, row)
	ADDQ(t.c, row)
	for i := range t.rows {
		for at := 0; at < t.vecs*t.bytes; at += 64 {
			PREFETCHT1(Mem{Base: row, Disp: at})
		}
		if i < t.rows-1 {
			ADDQ(t.ldc, row)
		}
	}
}

// aheadA prefetches a column-major A: twenty steps ahead for this tile, and eight for the tile below. Columns may be
// pages apart, which hardware prefetchers don't follow.
func (t *tile) aheadA() {
	const least = 6 // rows; prefetching doesn't pay off for shorter tiles
	if t.rows >= least {
		PREFETCHT0(Mem{Base: t.a[0], Index: t.acs5, Scale: 4, Disp: 4*t.rows - 4})
		PREFETCHT1(Mem{Base: t.a[0], Index: t.acs, Scale: 8, Disp: 4 * t.rows})
	}
}

// start emits code that initialises the accumulators from C, or to 0.
func (t *tile) start() {
	for range t.rows {
		var row []reg.VecVirtual
		for range t.vecs {
			row = append(row, t.vec())
		}
		t.acc = append(t.acc, row)
	}
	flag := Load(Param("load"), GP8())
	TESTB(flag, flag)
	JZ(LabelRef("zero"))
	t.eachC(func(i, j int, at Mem) { t.loadC(j, at, t.acc[i][j]) })
	JMP(LabelRef("start"))
	Label("zero")
	for _, row := range t.acc {
		for _, v := range row {
			t.clear(v)
		}
	}
	Label("start")
	t.ahead()
}

// end emits the stores.
func (t *tile) end() {
	Label("store")
	t.eachC(func(i, j int, at Mem) { t.storeC(j, t.acc[i][j], at) })
	VZEROUPPER()
	RET()
}

// body emits the rest of the function.
func (t *tile) body() {
	t.start()
	TESTQ(t.k, t.k)
	JZ(LabelRef("store"))
	Label("step")
	t.accumulate(t)
	for _, p := range t.a {
		ADDQ(t.acs, p)
	}
	ADDQ(t.brs, t.b)
	DECQ(t.k)
	JNZ(LabelRef("step"))
	t.end()
}

// tile512 emits a tile of 16*vecs columns, the last 16 of which may be partly masked.
func tile512(rows, vecs int) {
	t := &tile{rows: rows, vecs: vecs, bytes: 64}
	t.begin(fmt.Sprintf("tile512x%dx%d", rows, 16*vecs), fmt.Sprintf("cols <= %d columns, by AVX-512", 16*vecs))
	masks := t.masked()
	t.accumulate = func(t *tile) {
		var b []reg.VecVirtual
		for j := range vecs {
			b = append(b, ZMM())
			VMOVUPS_Z(Mem{Base: t.b, Disp: j * t.bytes}, masks[j], b[j])
		}
		for i, row := range t.acc {
			if vecs == 1 {
				VFMADD231PS_BCST(t.rowA(i), b[0], row[0])
				continue
			}
			t.multiply(t.rowA(i), b, row)
		}
		t.aheadA()
	}
	t.body()
}

// masked sets t up for AVX-512 and loads its column masks.
func (t *tile) masked() []reg.OpmaskVirtual {
	mask := GP64()
	Load(Param("cols"), reg.RCX)
	MOVQ(I32(1), mask)
	SHLQ(reg.CL, mask)
	DECQ(mask)
	var masks []reg.OpmaskVirtual
	for range t.vecs {
		m := K()
		KMOVW(mask.As32(), m)
		SHRQ(Imm(16), mask)
		masks = append(masks, m)
	}
	t.vec = func() reg.VecVirtual { return ZMM() }
	t.clear = func(v reg.VecVirtual) { VPXORD(v, v, v) }
	t.loadC = func(j int, from Mem, v reg.VecVirtual) { VMOVUPS_Z(from, masks[j], v) }
	t.storeC = func(j int, v reg.VecVirtual, to Mem) { VMOVUPS(v, masks[j], to) }
	return masks
}

// iota8 emits the constant 0..7, from which AVX2 makes its masks.
func iota8() {
	GLOBL("iota8", RODATA|NOPTR)
	for i := range 8 {
		DATA(4*i, U32(i))
	}
}

// whole256 returns an AVX2 tile without masks.
func whole256(rows, vecs int) *tile {
	return &tile{rows: rows, vecs: vecs, bytes: 32,
		vec:    func() reg.VecVirtual { return YMM() },
		clear:  func(v reg.VecVirtual) { VXORPS(v, v, v) },
		loadC:  func(j int, from Mem, v reg.VecVirtual) { VMOVUPS(from, v) },
		storeC: func(j int, v reg.VecVirtual, to Mem) { VMOVUPS(v, to) },
	}
}

// tile256 emits a tile of 16 whole columns (vecs 2) or of 1 to 8 columns (vecs 1).
func tile256(rows, vecs int) {
	t := whole256(rows, vecs)
	doc := "16 columns, by AVX2 and FMA"
	if vecs == 1 {
		doc = "cols <= 8 columns, by AVX2 and FMA"
	}
	t.begin(fmt.Sprintf("tile256x%dx%d", rows, 8*vecs), doc)
	if vecs == 1 {
		mask, x := YMM(), XMM()
		MOVQ(load("cols", false), x)
		VPBROADCASTD(x, mask)
		VPCMPGTD(NewDataAddr(NewStaticSymbol("iota8"), 0), mask, mask)
		t.loadC = func(j int, from Mem, v reg.VecVirtual) { VMASKMOVPS(from, mask, v) }
		t.storeC = func(j int, v reg.VecVirtual, to Mem) { VMASKMOVPS(v, mask, to) }
	}
	t.accumulate = func(t *tile) {
		var b []reg.VecVirtual
		for j := range vecs {
			b = append(b, YMM())
			t.loadC(j, Mem{Base: t.b, Disp: j * t.bytes}, b[j])
		}
		for i, row := range t.acc {
			t.multiply(t.rowA(i), b, row)
		}
	}
	t.body()
}

// panel256 emits a 16-column variant of tile256 for packed operands.
func panel256(rows int) {
	t := whole256(rows, 2)
	t.constant("panel256", "ars = 1, acs = %d and brs = 16 assumed", rows)
	t.packed(t.multiply)
}

// panel512 emits a variant of tile512 for packed operands, with up to 32 columns. Every third element of A is a memory
// operand of the multiplications. With more, an Intel core is limited by its L1 cache. With fewer, it is limited by
// instruction throughput, especially when it is shared with another hyperthread.
func panel512(rows int) {
	t := &tile{rows: rows, vecs: 2, bytes: 64}
	t.constant("panel512", "ars = 1, acs = %d and brs = 32 assumed", rows)
	t.masked()
	third := 0
	t.packed(func(a Mem, b, row []reg.VecVirtual) {
		if third++; third%3 > 0 {
			t.multiply(a, b, row)
			return
		}
		t.multiplyAt(a, b, row)
	})
}

// packed emits the rest of a function for packed operands. multiply stands in for t.multiply.
func (t *tile) packed(multiply func(a Mem, b, row []reg.VecVirtual)) {
	a, b := load("a", false), load("b", false)
	step := t.vecs * t.bytes // bytes of B per step
	t.unrolled(func(p, j int) Mem { return Mem{Base: b, Disp: step*p + j*t.bytes} },
		func(i, p int, b, row []reg.VecVirtual) { multiply(Mem{Base: a, Disp: 4 * (t.rows*p + i)}, b, row) },
		func(n int) {
			ADDQ(I32(4*t.rows*n), a)
			ADDQ(I32(step*n), b)
		})
}

// rows512 emits a variant of tile512 for a row-major A. B must have all 32 columns; C may have fewer.
func rows512(rows int) {
	t := &tile{rows: rows, vecs: 2, bytes: 64}
	t.constant("rows512", "acs = 1 assumed, for a B of 32 columns")
	t.masked()
	t.pointers()
	b := load("b", false)
	right := walkBy(load("brs", true))
	t.unrolled(func(p, j int) Mem { return right.from(b, p, j*t.bytes) }, func(i, p int, b, row []reg.VecVirtual) {
		at := t.rowA(i)
		at.Disp = 4 * p
		t.multiplyAt(at, b, row)
	}, func(n int) {
		for _, p := range t.a {
			ADDQ(I32(4*n), p)
		}
		right.move(b, n)
	})
}

// cols512 is like rows512 for a column-major A.
func cols512(rows int) {
	t := &tile{rows: rows, vecs: 2, bytes: 64}
	t.constant("cols512", "ars = 1 assumed, for a B of 32 columns")
	t.masked()
	a, b := load("a", false), load("b", false)
	left, right := walkBy(load("acs", true)), walkBy(load("brs", true))
	far := GP64()
	LEAQ(Mem{Base: left.stride, Index: left.stride, Scale: 4}, far)
	LEAQ(Mem{Base: a, Index: far, Scale: 4}, far)
	t.unrolled(func(p, j int) Mem { return right.from(b, p, j*t.bytes) }, func(i, p int, b, row []reg.VecVirtual) {
		t.multiplyAt(left.from(a, p, 4*i), b, row)
		if i == rows-1 {
			PREFETCHT0(left.from(far, p, 4*i))
		}
	}, func(n int) {
		left.move(a, n)
		left.move(far, n)
		right.move(b, n)
	})
}

// walk holds a stride in a form that can address four steps without an addition.
type walk struct{ stride, stride3 reg.GPVirtual }

func walkBy(stride reg.GPVirtual) walk {
	w := walk{stride, GP64()}
	LEAQ(Mem{Base: stride, Index: stride, Scale: 2}, w.stride3)
	return w
}

// from returns the address base + p*stride + bytes, for p < 4.
func (w walk) from(base reg.Register, p, bytes int) Mem {
	at := Mem{Base: base, Disp: bytes}
	switch p {
	case 1, 2:
		at.Index, at.Scale = w.stride, uint8(p)
	case 3:
		at.Index, at.Scale = w.stride3, 1
	}
	return at
}

// move moves base by n steps, 1 or 4.
func (w walk) move(base reg.Register, n int) {
	LEAQ(Mem{Base: base, Index: w.stride, Scale: uint8(n)}, base)
}

// constant opens a function that treats some strides as constants, which makes it about a third faster.
func (t *tile) constant(name, strides string, args ...any) {
	size := fmt.Sprintf("x%dx%d", t.rows, t.vecs*t.bytes/4)
	TEXT(name+size, NOSPLIT, tileSignature)
	Pragma("noescape")
	Doc(name + size + " is tile" + name[len(name)-3:] + size + " with " + fmt.Sprintf(strides, args...) + ".")
}

// multiply adds an element of A times a row of B to a row of the tile.
func (t *tile) multiply(a Mem, b, row []reg.VecVirtual) {
	v := t.vec()
	VBROADCASTSS(a, v)
	for j := range row {
		VFMADD231PS(v, b[j], row[j])
	}
}

// multiplyAt is like multiply, but uses the element as a memory operand if its address has no index. With an index,
// Intel cores would split each instruction in two.
func (t *tile) multiplyAt(a Mem, b, row []reg.VecVirtual) {
	if a.Index != nil {
		t.multiply(a, b, row)
		return
	}
	for j := range row {
		VFMADD231PS_BCST(a, b[j], row[j])
	}
}

// unrolled emits the rest of a function. At p steps past the current position, vector j of B is at right(p, j), and
// multiply adds the products of row i. next advances by n steps.
func (t *tile) unrolled(right func(p, j int) Mem, multiply func(i, p int, b, row []reg.VecVirtual), next func(n int)) {
	const unroll = 4
	t.k, t.c, t.ldc = load("k", false), load("c", false), load("ldc", true)
	steps := func(n int) {
		for p := range n {
			var b []reg.VecVirtual
			for j := range t.vecs {
				b = append(b, t.vec())
				VMOVUPS(right(p, j), b[j])
			}
			for i, row := range t.acc {
				multiply(i, p, b, row)
			}
		}
		next(n)
	}
	t.start()
	SUBQ(Imm(unroll), t.k)
	JLT(LabelRef("rest"))
	Label("steps")
	steps(unroll)
	SUBQ(Imm(unroll), t.k)
	JGE(LabelRef("steps"))
	Label("rest")
	ADDQ(Imm(unroll), t.k)
	JZ(LabelRef("store"))
	Label("step")
	steps(1)
	DECQ(t.k)
	JNZ(LabelRef("step"))
	t.end()
}

// spin does nothing but multiply and add, on as many accumulators as the largest tile has.
func spin(name string, accumulators int, vec func() reg.VecVirtual, clear func(v reg.VecVirtual)) {
	TEXT(name, NOSPLIT, "func(n int)")
	Doc(fmt.Sprintf("%s does n times %d fused multiply-adds of whole registers. n must be at least 1.",
		name, accumulators))
	n := load("n", false)
	factor := vec()
	clear(factor)
	var acc []reg.VecVirtual
	for range accumulators {
		v := vec()
		clear(v)
		acc = append(acc, v)
	}
	Label("spin")
	for _, v := range acc {
		VFMADD231PS(factor, factor, v)
	}
	DECQ(n)
	JNZ(LabelRef("spin"))
	VZEROUPPER()
	RET()
}

// copy8 copies rows of 8 elements.
func copy8() {
	TEXT("copy8", NOSPLIT, "func(dst *float32, dstStride int, src *float32, srcStride int, rows int)")
	Pragma("noescape")
	Doc("copy8 copies src (rows, 8) to dst, from the first row to the last, by AVX2. rows must be at least 1.")
	dst, dstStride := load("dst", false), load("dstStride", true)
	src, srcStride := load("src", false), load("srcStride", true)
	rows := load("rows", false)
	row := YMM()
	Label("row")
	VMOVUPS(Mem{Base: src}, row)
	VMOVUPS(row, Mem{Base: dst})
	ADDQ(srcStride, src)
	ADDQ(dstStride, dst)
	DECQ(rows)
	JNZ(LabelRef("row"))
	VZEROUPPER()
	RET()
}

// copy16 copies rows of 16*blocks elements.
func copy16() {
	TEXT("copy16", NOSPLIT, "func(dst *float32, dstStride int, src *float32, srcStride int, rows, blocks int)")
	Pragma("noescape")
	Doc("copy16 copies src (rows, 16*blocks) to dst, by AVX2. rows and blocks must be at least 1.")
	dst, dstStride := load("dst", false), load("dstStride", true)
	src, srcStride := load("src", false), load("srcStride", true)
	rows, blocks := load("rows", false), load("blocks", false)
	SHLQ(Imm(6), blocks) // bytes of a row
	distance := GP64()
	Comment("Hardware prefetchers don't follow rows that are far apart.")
	LEAQ(Mem{Base: srcStride, Index: srcStride, Scale: 8}, distance)
	at, next := GP64(), GP64()
	Label("row")
	LEAQ(Mem{Base: src, Index: distance, Scale: 1}, next)
	XORQ(at, at)
	Label("block")
	low, high := YMM(), YMM()
	PREFETCHT0(Mem{Base: next, Index: at, Scale: 1})
	VMOVUPS(Mem{Base: src, Index: at, Scale: 1}, low)
	VMOVUPS(Mem{Base: src, Index: at, Scale: 1, Disp: 32}, high)
	VMOVUPS(low, Mem{Base: dst, Index: at, Scale: 1})
	VMOVUPS(high, Mem{Base: dst, Index: at, Scale: 1, Disp: 32})
	ADDQ(Imm(64), at)
	CMPQ(at, blocks)
	JNE(LabelRef("block"))
	ADDQ(srcStride, src)
	ADDQ(dstStride, dst)
	DECQ(rows)
	JNZ(LabelRef("row"))
	VZEROUPPER()
	RET()
}

// transpose8 turns 8 rows of 8*blocks elements into 8*blocks rows of 8.
func transpose8() {
	TEXT("transpose8", NOSPLIT, "func(dst *float32, dstStride int, src *float32, srcStride int, blocks int)")
	Pragma("noescape")
	Doc("transpose8 copies the transpose of src (8, 8*blocks) to dst (8*blocks, 8), by AVX2. blocks must be at least 1.")
	dst, dstStride := load("dst", false), load("dstStride", true)
	src, srcStride := load("src", false), load("srcStride", true)
	blocks := load("blocks", false)
	dst3, src3 := GP64(), GP64()
	LEAQ(Mem{Base: dstStride, Index: dstStride, Scale: 2}, dst3)
	LEAQ(Mem{Base: srcStride, Index: srcStride, Scale: 2}, src3)
	rows := func(base, base4, stride, stride3 reg.Register) []Mem {
		var m []Mem
		for _, b := range []reg.Register{base, base4} {
			m = append(m, Mem{Base: b}, Mem{Base: b, Index: stride, Scale: 1}, Mem{Base: b, Index: stride, Scale: 2},
				Mem{Base: b, Index: stride3, Scale: 1})
		}
		return m
	}
	base4 := GP64()
	Label("block")
	LEAQ(Mem{Base: src, Index: srcStride, Scale: 4}, base4)
	from := rows(src, base4, srcStride, src3)
	// half[i]: elements 0..3 of row i below those of row i+4; half[i+4]: elements 4..7.
	var half [8]reg.VecVirtual
	for i := range 4 {
		for h := range 2 {
			v := YMM()
			low, high := from[i], from[i+4]
			low.Disp, high.Disp = 16*h, 16*h
			VMOVUPS(low, v.AsX())
			VINSERTF128(Imm(1), high, v, v)
			half[i+4*h] = v
		}
	}
	// 4x4 transpositions within the 128-bit lanes, in place: avo would take registers beyond the 16 that AVX2 has.
	t0, t1, t2, t3 := YMM(), YMM(), YMM(), YMM()
	for h := 0; h < 8; h += 4 {
		transpose4(half[h:], t0, t1, t2, t3)
	}
	LEAQ(Mem{Base: dst, Index: dstStride, Scale: 4}, base4)
	for i, to := range rows(dst, base4, dstStride, dst3) {
		VMOVUPS(half[i], to)
	}
	ADDQ(Imm(32), src)
	LEAQ(Mem{Base: dst, Index: dstStride, Scale: 8}, dst)
	DECQ(blocks)
	JNZ(LabelRef("block"))
	VZEROUPPER()
	RET()
}

// transpose4 transposes each 128-bit lane of v[0] to v[3] in place. It overwrites t0 to t3.
func transpose4(v []reg.VecVirtual, t0, t1, t2, t3 reg.VecVirtual) {
	VUNPCKLPS(v[1], v[0], t0)
	VUNPCKHPS(v[1], v[0], t1)
	VUNPCKLPS(v[3], v[2], t2)
	VUNPCKHPS(v[3], v[2], t3)
	VUNPCKLPD(t2, t0, v[0])
	VUNPCKHPD(t2, t0, v[1])
	VUNPCKLPD(t3, t1, v[2])
	VUNPCKHPD(t3, t1, v[3])
}
