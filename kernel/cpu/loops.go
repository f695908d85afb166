package cpu

// loops holds the inner loops that have assembly versions. Each runs one piece of an op on one goroutine. Rows are
// contiguous unless a stride is given.
type loops struct {
	add          func(y, a, b []float32)                 // y = a + b; y may be a or b
	scale        func(y, x []float32, by float32)        // y = x * by; y may be x
	relu         func(y, x []float32)                    // y may be x
	reluBackward func(dx, x, dy []float32)               // dx may be dy
	sumColumns   func(t, x []float32, stride, count int) // t[c] = x[c] + x[c+stride] + ..., count terms from 0
	gelu         func(y, x []float32)                    // y may be x
	geluBackward func(dx, x, dy []float32)               // dx may be dy

	geluErf         func(y, x []float32)                     // y may be x
	geluErfBackward func(dx, x, dy []float32)                // dx may be dy
	swiGLU          func(y, gate, up []float32)              // y may be gate or up
	swiGLUBackward  func(dgate, dup, gate, up, dy []float32) // dgate or dup may be dy

	// rope rotates the heads of one row by one row of the table, whose sines it multiplies by sign. Neither is empty.
	rope func(x, angles []float32, sign float32)

	// softmax sets e = exp(scale*e - max) in each row, and stores the row's maximum and sum in stats (rows,2).
	softmax func(e []float32, r ragged, scale float32, stats []float32)
	// softmaxBackward: e becomes p = exp(scale*e - max) / sum, and ds becomes p * (ds - delta) * scale.
	softmaxBackward func(e, ds []float32, r ragged, scale float32, stats, delta []float32)

	// divideRows multiplies each row of n elements by 1/sum. The sums are the second column of stats (rows,2).
	divideRows func(y []float32, rows, ld, n int, stats []float32)
	// dotRows sets dots[i] to the lane sum of a*b over the n elements of row i.
	dotRows func(dots, a, b []float32, ld, n int)

	// layerNorm and layerNormBackward work on len(mean) rows of len(gamma) elements. dx may be dy.
	layerNorm         func(y, mean, rstd, x, gamma, beta []float32, eps float32)
	layerNormBackward func(dx, dy, x, mean, rstd, gamma []float32)
	// layerNormBackwardColumns combines layerNormBackward and normColumns.
	layerNormBackwardColumns func(dx, dgamma, dbeta, dy, x, mean, rstd, gamma []float32)
	// normColumns computes len(dgamma) columns of dgamma and dbeta from len(mean) rows that are stride apart.
	normColumns func(dgamma, dbeta, dy, x, mean, rstd []float32, stride int)

	// rmsNorm and rmsNormBackward work on len(rstd) rows of len(gamma) elements. dx may be dy.
	rmsNorm         func(y, rstd, x, gamma []float32, eps float32)
	rmsNormBackward func(dx, dy, x, rstd, gamma []float32)
	// rmsColumns continues the chains of dgamma over len(rstd) rows that are stride apart.
	rmsColumns func(dgamma, dy, x, rstd []float32, stride int)

	maxAbs   func(x []float32) uint32                     // the largest bit pattern of |x|; 0 if empty
	quantize func(acc []int32, g []float32, a, b float32) // acc += quantum of g*a*b
	addI32   func(a, x []int32)                           // a += x, wrapping
	adamW    func(p, m, v []float32, q []int32, h *adamScalars)
	// sumSquares returns the 128-bit sum of x*x, for fewer than 2^32 elements. It uses lanes as scratch space.
	sumSquares func(x []int32, lanes *[16]uint64) (low, high uint64)

	toBF16   func(y []uint16, x []float32)
	fromBF16 func(y []float32, x []uint16)
}

// ragged describes rows of a matrix with ld columns, of which row i uses the first n + i*grow.
type ragged struct{ rows, ld, n, grow int }

func (r ragged) row(m []float32, i int) []float32 { return m[i*r.ld:][:r.n+i*r.grow] }
