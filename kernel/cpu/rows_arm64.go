//go:build !noasm

package cpu

import "shoal/kernel/ref"

// NEON versions of the row loops. They handle the widths that real models use; other widths fall back to plain Go.

func fillsLanes(n int) bool { return n > 0 && n%len(lanes{}) == 0 }

func rmsNormNEON(y, rstd, x, gamma []float32, eps float32) {
	n := len(gamma)
	if !fillsLanes(n) {
		rmsNormGeneric(y, rstd, x, gamma, eps)
		return
	}
	var l lanes
	for r := range rstd {
		xr := first(x[r*n:], n)
		rmsSquares128(&l[0], xr, n)
		rstd[r] = 1 / ref.Sqrt(l.fold()/float32(n)+eps)
		rmsScale128(first(y[r*n:], n), xr, &gamma[0], n, rstd[r])
	}
}

func rmsNormBackwardNEON(dx, dy, x, rstd, gamma []float32) {
	n := len(gamma)
	if !fillsLanes(n) {
		rmsNormBackwardGeneric(dx, dy, x, rstd, gamma)
		return
	}
	var l lanes
	for r, rs := range rstd {
		dyr, xr := first(dy[r*n:], n), first(x[r*n:], n)
		rmsProducts128(&l[0], dyr, &gamma[0], xr, n, rs)
		rmsGradient128(first(dx[r*n:], n), dyr, &gamma[0], xr, n, rs, l.fold()/float32(n))
	}
}

func rmsColumnsNEON(dgamma, dy, x, rstd []float32, stride int) {
	n := len(dgamma)
	if !fillsLanes(n) {
		rmsColumnsGeneric(dgamma, dy, x, rstd, stride)
		return
	}
	for r, rs := range rstd {
		rmsColumns128(&dgamma[0], first(dy[r*stride:], n), first(x[r*stride:], n), n, rs)
	}
}

func ropeNEON(x, angles []float32, sign float32) {
	d := len(angles)
	if !fillsLanes(d) {
		ropeGeneric(x, angles, sign)
		return
	}
	for ; len(x) >= d; x = x[d:] {
		rope128(&x[0], &x[d/2], &angles[0], &angles[d/2], d/2, sign)
	}
}
