package ref

import "shoal/kernel"

// MatMul sets c (m,n) to a*b, or adds a*b to it. t says how a (m,k) and b (k,n) are stored. Each element is one chain
// of FMA in order of increasing k, starting from 0 or from the old value.
func MatMul(t kernel.Trans, c, a, b []float32, m, n, k int, accumulate bool) {
	if !accumulate {
		clear(c[:m*n])
	}
	for i := range m {
		row := c[i*n:][:n]
		for p := range k {
			x := at(a, t == kernel.TN, i, p, m, k)
			for j := range row {
				row[j] = FMA(x, at(b, t == kernel.NT, p, j, k, n), row[j])
			}
		}
	}
}

// at returns element (i,j) of a (rows,cols) matrix, which may be stored transposed.
func at(x []float32, transposed bool, i, j, rows, cols int) float32 {
	if transposed {
		return x[j*rows+i]
	}
	return x[i*cols+j]
}
