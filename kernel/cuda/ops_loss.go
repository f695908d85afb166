//go:build !nocuda && (linux || darwin || windows) && (amd64 || arm64)

package cuda

import "shoal/kernel"

func (o ops) CrossEntropy(loss, dlogits, logits, labels kernel.Buffer, rows, cols int) {
	o.halfWarps("cross_entropy", rows, address(loss), address(dlogits), address(logits), address(labels),
		i64(rows), i64(cols))
}

func (o ops) Argmax(idx, x kernel.Buffer, rows, cols int) {
	o.halfWarps("argmax", rows, address(idx), address(x), i64(rows), i64(cols))
}

func (o ops) Sum(dst, x kernel.Buffer) { o.chains("sum", 1, address(dst), address(x), i64(x.Len)) }

func (o ops) MaxAbs(dst, x kernel.Buffer) {
	o.Zero(dst)
	o.elements("max_abs", x.Len, address(dst), address(x), i64(x.Len))
}
