//go:build (amd64 || arm64) && !noasm

package gemm

import "shoal/kernel"

// This file cuts a product into tiles for the assembly. Its reference is generic.go.

// tileFunc runs k steps of the chains of one tile of C. It starts from C's contents if load is set, otherwise from 0. c
// and b have cols columns and row strides ldc and brs. Element (i,p) of A is a[i*ars+p*acs].
type tileFunc func(k int, a *float32, ars, acs int, b *float32, brs int, c *float32, ldc, cols int, load bool)

// tileSet is the assembly of one instruction set.
type tileSet struct {
	vector       int        // columns of a narrow tile: one register on AVX-512 and AVX2, two on NEON
	wide, narrow []tileFunc // tiles of 2*vector and of vector columns; entry i has i+1 rows
	// Faster variants of wide; each may be nil. inRows and inCols take a row-major or column-major A and need a
	// full-width panel of B. packed takes a packed B and the result of packA. A is not packed when inRows applies.
	inRows, inCols, packed []tileFunc
	packA                  func(s *tiledScratch, a operand, rows, cols, most int) operand
	partialWide            bool // wide tiles also take fewer than 2*vector columns
	whole                  bool // tiles only work at full width, so a narrower remainder needs a padded copy
}

// A product is split at five levels, outermost first: roughly equal blocks of at most tiledKC steps, blocks of tiledNC
// columns, blocks of tiledMC rows, panels one tile wide, and tiles. Within a block of rows, a panel of B stays in the
// L1 cache and the rows of A stay in L2.
const (
	tiledKC = 384
	tiledNC = 1024
	tiledMC = 240
	// Copying B into consecutive cache lines pays off once C has packRows rows.
	packRows = 96
	// Rows of A that are a multiple of copyStride (a page) apart compete for the same L1 cache sets. In that case A is
	// copied, provided the copy serves at least copyCols columns.
	copyCols   = 256
	copyStride = 1024
	// Packing both A and B pays off once C has packCols columns and leastRows rows.
	packCols  = 96
	leastRows = 32
)

type tiledScratch struct {
	a []float32 // a block of A, in A's layout or tile by tile
	b []float32 // a block of B as panels, one after the other: each (steps, columns of a tile)
	c []float32 // a padded copy of the leftover columns of C, for one block of rows
}

// operand is a matrix whose element (i,p) is x[i*rs+p*cs]. If cs is 0, the matrix is stored tile by tile instead. Each
// tile is column-major, and the tile whose first row is i starts at x[i*rs].
type operand struct {
	x      []float32
	rs, cs int
}

// run computes p; p.k must be at least 1.
func (t *tileSet) run(p product, scratch *Scratch) {
	unit := 1 // of the steps in a block
	switch compact := p.b == nil; {
	case compact && p.bcs != 1 && p.m == 1:
		compactRow(&p)
		return
	case compact && p.bcs != 1:
		unit = kernel.ScaleBlock
	case !compact && p.oneRow():
		t.row(p, scratch)
		return
	}
	s := &scratch.tiled
	s.b = grow(s.b, min(tiledKC, p.k)*min(tiledNC, p.n+2*t.vector))
	blocks := (p.k + tiledKC - 1) / tiledKC
	for i := range blocks {
		from, to := p.k/unit*i/blocks*unit, p.k/unit*(i+1)/blocks*unit
		for jc := 0; jc < p.n; jc += tiledNC {
			t.block(&p, s, from, to-from, jc, min(tiledNC, p.n-jc))
		}
	}
}

// block continues the chains of columns jc..jc+nc by kc steps starting at pc.
func (t *tileSet) block(p *product, s *tiledScratch, pc, kc, jc, nc int) {
	inPlace := t.inCols
	if p.acs == 1 {
		inPlace = t.inRows
	}
	packA := t.packed != nil && (p.acs != 1 || t.inRows == nil) && nc >= packCols && p.m >= leastRows
	packB := packA || p.b == nil || p.bcs != 1 || p.m >= packRows
	for ic := 0; ic < p.m; ic += tiledMC {
		mc := min(tiledMC, p.m-ic)
		a := operand{p.a[ic*p.ars+pc*p.acs:], p.ars, p.acs}
		switch {
		case packA:
			a = t.packA(s, a, mc, kc, len(t.packed))
		case nc >= copyCols && max(a.rs, a.cs)%copyStride == 0:
			a = s.copyA(a, mc, kc)
		}
		for j := 0; j < nc; {
			tiles, width := t.widest(nc - j)
			cols := min(width, nc-j)
			var b operand
			if p.b != nil {
				b = operand{p.b[pc*p.brs+(jc+j)*p.bcs:], p.brs, p.bcs}
			}
			c := operand{p.c[ic*p.ldc+jc+j:], p.ldc, 1}
			load := p.accumulate || pc > 0
			few := t.whole && cols < width
			if packB || few {
				panel := operand{s.b[j*kc:][:width*kc], width, 1}
				if p.m <= tiledMC { // it is used only once, so the next one can take its place in the cache
					panel.x = s.b[:width*kc]
				}
				if ic == 0 && p.b == nil {
					expandPanel(panel, p, pc, kc, jc+j)
				} else if ic == 0 {
					pack(panel, b, kc, cols)
				}
				b = panel
			}
			switch {
			case packA && width == 2*t.vector:
				tiles = t.packed
			case packA:
				tiles = tiles[:len(t.packed)]
			case inPlace != nil && width == 2*t.vector && (packB || cols == width):
				tiles = inPlace
			}
			if few {
				s.padded(tiles, width, kc, a, b, c, mc, cols, load)
			} else {
				tilePanel(tiles, kc, a, b, c, mc, cols, load)
			}
			j += cols
		}
	}
}

// padded runs tilePanel on a copy of c padded to a full tile's width. The contents of the padding don't matter.
func (s *tiledScratch) padded(tiles []tileFunc, width, kc int, a, b, c operand, rows, cols int, load bool) {
	s.c = grow(s.c, tiledMC*width)
	wide := operand{s.c, width, 1}
	if load {
		copyRows(wide, c, rows, cols)
	}
	tilePanel(tiles, kc, a, b, wide, rows, width, load)
	copyRows(c, wide, rows, cols)
}

// copyA returns a copy of a (rows,cols) whose stride is not a multiple of copyStride.
func (s *tiledScratch) copyA(a operand, rows, cols int) operand {
	s.a = grow(s.a, max(tiledMC*oddLines(tiledKC), tiledKC*oddLines(tiledMC)))
	if a.cs == 1 {
		dst := operand{s.a, oddLines(cols), 1}
		copyRows(dst, a, rows, cols)
		return dst
	}
	ld := oddLines(rows)
	copyRows(operand{s.a, ld, 1}, operand{a.x, a.cs, 1}, cols, rows)
	return operand{s.a, 1, ld}
}

// oddLines returns a stride that spreads rows of n elements evenly over the cache sets.
func oddLines(n int) int {
	const line = 16 // elements
	return ((n+line-1)/line | 1) * line
}

// widest returns the tiles to use next when cols columns remain, and their width.
func (t *tileSet) widest(cols int) ([]tileFunc, int) {
	if cols >= 2*t.vector || t.partialWide && cols > t.vector {
		return t.wide, 2 * t.vector
	}
	return t.narrow, t.vector
}

// tilePanel continues the chains of c (rows,cols), one tile wide, by kc steps.
func tilePanel(tiles []tileFunc, kc int, a, b, c operand, rows, cols int, load bool) {
	count, low, taller := tileRows(rows, len(tiles))
	for i, at, h := 0, 0, 0; i < count; i, at = i+1, at+h {
		if h = low; i < taller {
			h++
		}
		ars, acs := a.rs, a.cs
		if acs == 0 {
			ars, acs = 1, h
		}
		tiles[h-1](kc, &a.x[at*a.rs], ars, acs, &b.x[0], b.rs, &c.x[at*c.rs], c.rs, cols, load)
	}
}

// tileRows splits rows into `count` tiles of up to `most` rows each. The first `taller` tiles have low+1 rows, and the
// rest have `low` rows. The heights are nearly equal because very short tiles are slow.
func tileRows(rows, most int) (count, low, taller int) {
	count = (rows + most - 1) / most
	return count, rows / count, rows % count
}

// pack copies src (rows,cols) to dst, row by row.
func pack(dst, src operand, rows, cols int) {
	if src.cs != 1 {
		packTransposed(dst.x, dst.rs, src.x, src.cs, cols, rows)
		return
	}
	copyRows(dst, src, rows, cols)
}

func copyRows(dst, src operand, rows, cols int) {
	whole := cols &^ 15
	if whole > 0 && rows > 0 {
		_, _ = dst.x[(rows-1)*dst.rs+whole-1], src.x[(rows-1)*src.rs+whole-1]
		copy16(&dst.x[0], dst.rs, &src.x[0], src.rs, rows, whole/16)
	}
	if whole < cols {
		for i := range rows {
			copy(dst.x[i*dst.rs+whole:][:cols-whole], src.x[i*src.rs+whole:])
		}
	}
}

// packTransposed writes the transpose of src (rows, cols) to dst. stride and width are their row strides.
func packTransposed(dst []float32, width int, src []float32, stride, rows, cols int) {
	rows8, cols8 := rows&^7, cols&^7
	if cols8 > 0 {
		for i := 0; i < rows8; i += 8 {
			transpose8(&dst[i], width, &src[i*stride], stride, cols8/8)
		}
	}
	if cols8 < cols {
		transposePlain(dst[cols8*width:], width, src[cols8:], stride, rows8, cols-cols8)
	}
	if rows8 < rows {
		transposePlain(dst[rows8:], width, src[rows8*stride:], stride, rows-rows8, cols)
	}
}

func transposePlain(dst []float32, width int, src []float32, stride, rows, cols int) {
	for i := range rows {
		for q, v := range src[i*stride:][:cols] {
			dst[q*width+i] = v
		}
	}
}
