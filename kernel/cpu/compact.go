package cpu

import (
	"errors"
	"runtime/debug"

	"shoal/kernel"
	"shoal/kernel/cpu/gemm"
	"shoal/kernel/host"
	"shoal/kernel/ref"
)

// Without assembly for a shape, weights are expanded in parts that stay in the cache: at most partCols values of
// partRows stored rows, or of rowRows for a product of one row.
const partRows, rowRows, partCols = 256, 16, 512

var errUnmapped = errors.New("cpu: the file that holds the weights can't be read any more: was it cut or unplugged?")

// compactMatMul is a matMul whose B is w.
type compactMatMul struct {
	matMul
	w kernel.Compact
}

// MatMulCompact implements kernel.CompactOps.
func (o *ops) MatMulCompact(t kernel.Trans, c, a, b kernel.Buffer, m, n, k int, accumulate bool) {
	if k == 0 {
		o.MatMul(t, c, a, a, m, n, k, accumulate)
		return
	}
	x := compactMatMul{o.product(t, c, a, m, n, k, accumulate), kernel.ViewCompact(b.Mem.DType(), host.Bytes(b))}
	run(o, &o.args.compactMatMul, x, x.down*x.across, 1)
}

func (x *compactMatMul) Do(worker, lo, hi int) {
	defer x.failOnFault(debug.SetPanicOnFault(true))
	s := &x.scratch[worker]
	for piece := lo; piece < hi; piece++ {
		i, i1 := cut(x.m, x.down, piece/x.across)
		j, j1 := cut((x.n+kernel.ScaleBlock-1)/kernel.ScaleBlock, x.across, piece%x.across)
		j, j1 = j*kernel.ScaleBlock, min(j1*kernel.ScaleBlock, x.n)
		c, a, whole := x.c[i*x.n:], x.a[i*x.k:], (j1-j)&^(gemm.CompactGroup-1)
		if x.gemm.GemmCompact(x.t, c[j:], x.n, a, x.k, x.w, x.index(0, j), x.ldb, i1-i, whole, x.k, x.accumulate, &s.gemm) {
			j += whole
		}
		x.inParts(s, c, a, i1-i, j, j1)
	}
}

// failOnFault turns a fault in mapped weights into the device's error. It must be deferred.
func (o *ops) failOnFault(before bool) {
	debug.SetPanicOnFault(before)
	switch r := recover().(type) {
	case nil:
	case interface{ Addr() uintptr }:
		o.host.Fail(errUnmapped)
	default:
		panic(r)
	}
}

// index returns where B's element (p,j) is stored.
func (x *compactMatMul) index(p, j int) int {
	if x.t == kernel.NT {
		return j*x.k + p
	}
	return p*x.n + j
}

// inParts computes columns j..end of m rows.
func (x *compactMatMul) inParts(s *scratch, c, a []float32, m, j, end int) {
	steps, width := partRows, partCols
	if m == 1 {
		steps = rowRows
	}
	if x.t == kernel.NT {
		steps, width = width, steps
	}
	for ; j < end; j += width {
		for p := 0; p < x.k; p += steps {
			n, k := min(width, end-j), min(steps, x.k-p)
			rows, cols := k, n
			if x.t == kernel.NT {
				rows, cols = n, k
			}
			part := s.floats(0, rows*cols)
			for r := range rows {
				x.expand(part[r*cols:][:cols], x.index(p, j)+r*x.ldb)
			}
			x.gemm.Gemm(x.t, c[j:], x.n, a[p:], x.k, part, cols, m, n, k, x.accumulate || p > 0, &s.gemm)
		}
	}
}

// expand is ref.Expand.
func (x *compactMatMul) expand(y []float32, first int) {
	const n = kernel.ScaleBlock
	if x.w.Half != nil {
		x.loops.fromBF16(y, x.w.Half[first:][:len(y)])
		return
	}
	whole := 0
	if first%n == 0 {
		whole = len(y) / n
		(&dequantize{y, x.w.Levels, x.w.Scales[first/n:], x.w.Codes[first/2:]}).Do(0, 0, whole)
	}
	ref.Expand(y[whole*n:], x.w, first+whole*n)
}
