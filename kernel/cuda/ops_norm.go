//go:build !nocuda && (linux || darwin || windows) && (amd64 || arm64)

package cuda

import "shoal/kernel"

func (o ops) LayerNorm(y, mean, rstd, x, gamma, beta kernel.Buffer, rows, cols int) {
	o.halfWarps("layer_norm", rows, address(y), address(mean), address(rstd), address(x), address(gamma),
		address(beta), i64(rows), i64(cols))
}

// LayerNormBackward sums over the rows first, since dx may overwrite dy.
func (o ops) LayerNormBackward(dx, dgamma, dbeta, dy, x, mean, rstd, gamma kernel.Buffer, rows, cols int) {
	o.chains("layer_norm_columns", blocks(cols, 8), address(dgamma), address(dbeta), address(dy), address(x),
		address(mean), address(rstd), i64(rows), i64(cols))
	o.halfWarps("layer_norm_backward", rows, address(dx), address(dy), address(x), address(mean), address(rstd),
		address(gamma), i64(rows), i64(cols))
}
