package cpu

import (
	"shoal/kernel"
	"shoal/kernel/cpu/internal/workers"
)

// SoftmaxLen returns the length of a (rows, cols) score matrix for Softmax, including the padding after each row.
func SoftmaxLen(rows, cols int) int { return rows * rowStride(cols) }

// Softmax exposes Attention's row loop for benchmarks. It replaces the scores e (rows, cols) with exp(scale*e - max)
// and stores each row's maximum and sum in stats (rows, 2). It does not divide by the sum; Attention does that later.
func (d *Device) Softmax(e, stats kernel.Buffer, rows, cols int, scale float32) {
	es, st, ld := f32(e), f32(stats), rowStride(cols)
	d.ops.pool.Split(rows, grainHeavy/max(cols, 1), workers.TaskFunc(func(_, lo, hi int) {
		d.ops.loops.softmax(es[lo*ld:hi*ld], ragged{rows: hi - lo, ld: ld, n: cols}, scale, st[2*lo:2*hi])
	}))
}

// SoftmaxBackward exposes AttentionBackward's row loop for benchmarks. It replaces the scores e (rows, cols) with the
// weights p = exp(scale*e - max)/sum, using the stats (rows, 2) from Softmax. It turns ds from the gradient of the
// weights into the gradient of the scores, p*(ds - delta)*scale. delta has one element per row.
func (d *Device) SoftmaxBackward(e, ds, stats, delta kernel.Buffer, rows, cols int, scale float32) {
	es, dss, st, dl, ld := f32(e), f32(ds), f32(stats), f32(delta), rowStride(cols)
	d.ops.pool.Split(rows, grainHeavy/max(cols, 1), workers.TaskFunc(func(_, lo, hi int) {
		d.ops.loops.softmaxBackward(es[lo*ld:hi*ld], dss[lo*ld:hi*ld], ragged{rows: hi - lo, ld: ld, n: cols}, scale,
			st[2*lo:2*hi], dl[lo:hi])
	}))
}
