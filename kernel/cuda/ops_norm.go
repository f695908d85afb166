//go:build !nocuda && (linux || darwin || windows) && (amd64 || arm64)

package cuda

import "shoal/kernel"

func (o ops) LayerNorm(y, mean, rstd, x, gamma, beta kernel.Buffer, rows, cols int) {
	o.LayerNormWithEps(y, mean, rstd, x, gamma, beta, rows, cols, kernel.LayerNormEps)
}

func (o ops) LayerNormWithEps(y, mean, rstd, x, gamma, beta kernel.Buffer, rows, cols int, eps float32) {
	o.halfWarps("layer_norm", rows, address(y), address(mean), address(rstd), address(x), address(gamma),
		address(beta), i64(rows), i64(cols), f32(eps))
}

// LayerNormBackward sums over the rows first, since dx may overwrite dy.
func (o ops) LayerNormBackward(dx, dgamma, dbeta, dy, x, mean, rstd, gamma kernel.Buffer, rows, cols int) {
	o.chains("norm_columns", blocks(cols, 8), address(dgamma), address(dbeta), address(dy), address(x),
		address(mean), address(rstd), i64(rows), i64(cols))
	o.halfWarps("norm_backward", rows, address(dx), address(dy), address(x), address(mean), address(rstd),
		address(gamma), i64(rows), i64(cols))
}

func (o ops) RMSNorm(y, rstd, x, gamma kernel.Buffer, rows, cols int, eps float32) {
	o.halfWarps("rms_norm", rows, address(y), address(rstd), address(x), address(gamma), i64(rows), i64(cols), f32(eps))
}

func (o ops) RMSNormBackward(dx, dgamma, dy, x, rstd, gamma kernel.Buffer, rows, cols int) {
	o.LayerNormBackward(dx, dgamma, kernel.Buffer{}, dy, x, kernel.Buffer{}, rstd, gamma, rows, cols)
}
