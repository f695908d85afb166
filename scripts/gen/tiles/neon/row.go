package main

import "shoal/scripts/gen/internal/a64"

// Single-row products are computed in strips. Each strip walks along 8 stored rows of B, 8 elements at a time.

const (
	stripA, stripRow = "R1", "R2"
	stripC           = 20 // and the next vector register: 8 elements of C
)

func (w writer) beginStrip(name, doc string) {
	w.Func(name, "computes "+doc+", by NEON. blocks must be at least 1.", a64.In("c", "*float32", c),
		a64.In("a", "*float32", stripA), a64.In("b", "*float32", b), a64.In("ldb", "int", brs),
		a64.In("blocks", "int", steps))
	w.Bytes(brs)
	w.Op("LSL $1, %s", steps)
}

// stripLoop emits body for each 8 x 8 block of B, with row i in V(2i) and V(2i+1).
func (w writer) stripLoop(body func()) {
	w.Label("block")
	w.Op("MOVD %s, %s", b, stripRow)
	for i := range 8 {
		w.Op("FLDPQ (%s), (F%d, F%d)", stripRow, 2*i, 2*i+1)
		w.Op("ADD %s, %s", brs, stripRow)
	}
	body()
	w.Op("ADD $32, %s", b)
	w.CountDown(steps, 1, "block")
}

func (w writer) stripNN() {
	w.beginStrip("stripNN", "c (16*blocks) += a (8) * b (8, 16*blocks)")
	const a = 24
	for p := range 8 {
		w.Op("FMOVS %d(%s), F%d", 4*p, stripA, a+p)
	}
	w.stripLoop(func() {
		w.Op("FLDPQ (%s), (F%d, F%d)", c, stripC, stripC+1)
		for v := range 16 {
			w.Vector(a64.FMLALow, stripC+v%2, v, a+v/2)
		}
		w.Op("FSTPQ.P (F%d, F%d), 32(%s)", stripC, stripC+1, c)
	})
	w.Op("RET")
}

func (w writer) stripNT() {
	w.beginStrip("stripNT", "c (8) += a (16*blocks) * b (8, 16*blocks)^T")
	const a, low, high = 22, 24, 28
	w.Op("FLDPQ (%s), (F%d, F%d)", c, stripC, stripC+1)
	w.stripLoop(func() {
		for half := range 2 {
			w.transpose4([4]int{half, 2 + half, 4 + half, 6 + half}, low)
			w.transpose4([4]int{8 + half, 10 + half, 12 + half, 14 + half}, high)
			for p := range 4 {
				w.Op("FMOVS.P 4(%s), F%d", stripA, a)
				w.Vector(a64.FMLALow, stripC, low+p, a)
				w.Vector(a64.FMLALow, stripC+1, high+p, a)
			}
		}
	})
	w.Op("FSTPQ (F%d, F%d), (%s)", stripC, stripC+1, c)
	w.Op("RET")
}
