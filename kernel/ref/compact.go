package ref

import (
	"shoal/kernel"
	"shoal/kernel/host"
)

// Expand fills y with the values of w, starting at element first.
func Expand(y []float32, w kernel.Compact, first int) {
	if w.Half != nil {
		for i, v := range w.Half[first:][:len(y)] {
			y[i] = FromBF16(v)
		}
		return
	}
	for i := range y {
		at := first + i
		y[i] = w.Levels[w.Codes[at/2]>>(4-at%2*4)&15] * w.Scales[at/kernel.ScaleBlock]
	}
}

// MatMulCompact implements kernel.CompactOps.
func (Ops) MatMulCompact(t kernel.Trans, c, a, b kernel.Buffer, m, n, k int, accumulate bool) {
	wide := make([]float32, k*n)
	Expand(wide, kernel.ViewCompact(b.Mem.DType(), host.Bytes(b)), 0)
	MatMul(t, f32(c), f32(a), wide, m, n, k, accumulate)
}
