//go:build !noasm

package gemm

const vector = 8 // elements in a register of AVX2

// packA copies a (rows,cols) into the layout of packed tiles. most is the maximum tile height: up to 8, or up to 16 if
// a is column-major.
func packA(s *tiledScratch, a operand, rows, cols, most int) operand {
	// We copy whole vectors, which may be longer than the tile is high. The next column overwrites the excess, but the
	// last column needs extra room.
	packed := operand{x: grow(s.a, rows*(cols+vector)), rs: cols + vector}
	s.a = packed.x
	// If A is column-major, its columns may be so far apart that few stay in L1 until the next tile reads the same
	// cache lines. So copy only a few columns at a time.
	run := cols
	if a.cs != 1 {
		run = 32
	}
	count, low, taller := tileRows(rows, most)
	for p := 0; p < cols; p += run {
		for i, at, h := 0, 0, 0; i < count; i, at = i+1, at+h {
			if h = low; i < taller {
				h++
			}
			packTile(packed.x[at*packed.rs+p*h:], operand{a.x[at*a.rs+p*a.cs:], a.rs, a.cs}, h, min(run, cols-p))
		}
	}
	return packed
}

// packTile copies the transpose of a (rows,cols) to dst.
func packTile(dst []float32, a operand, rows, cols int) {
	done := 0 // columns
	switch {
	case a.cs == 1 && cols >= vector && len(a.x) >= (vector-1)*a.rs+cols:
		done = cols &^ (vector - 1)
		transpose8(&dst[0], rows, &a.x[0], a.rs, done/vector)
	case a.cs != 1 && rows > vector && len(a.x) >= 2*vector:
		done = min(cols, (len(a.x)-2*vector)/a.cs+1)
		copy16(&dst[0], rows, &a.x[0], a.cs, done, 1)
	case a.cs != 1 && rows <= vector && len(a.x) >= vector:
		done = min(cols, (len(a.x)-vector)/a.cs+1)
		copy8(&dst[0], rows, &a.x[0], a.cs, done)
	}
	for p := done; p < cols; p++ {
		for i := range rows {
			dst[p*rows+i] = a.x[i*a.rs+p*a.cs]
		}
	}
}
