//go:build !noasm

package cpu

// selectLoops returns the inner loops for a code path that gemm.Select has accepted.
func selectLoops(path string) loops {
	if path == "neon" {
		return loopsNEON()
	}
	return loopsGeneric
}

// loopsNEON uses assembly for the loops that are slowest in plain Go. The assembly handles whole vectors, and plain Go
// handles the remainder.
func loopsNEON() loops {
	l := loopsGeneric
	l.add = twoInputs(add128, addGeneric)
	l.gelu, l.geluBackward = oneInput(gelu128, geluGeneric), twoInputs(geluBackward128, geluBackwardGeneric)
	l.geluErf = oneInput(geluErf128, geluErfGeneric)
	l.geluErfBackward = twoInputs(geluErfBackward128, geluErfBackwardGeneric)
	l.swiGLU, l.swiGLUBackward = twoInputs(swiGLU128, swiGLUGeneric), swiGLUBackwardNEON
	l.rmsNorm, l.rmsNormBackward, l.rmsColumns, l.rope = rmsNormNEON, rmsNormBackwardNEON, rmsColumnsNEON, ropeNEON
	l.scale = func(y, x []float32, by float32) {
		n := whole(len(x))
		if n > 0 {
			scale128(first(y, n), &x[0], n, by)
		}
		scaleGeneric(y[n:], x[n:], by)
	}
	l.softmax = func(e []float32, r ragged, scale float32, stats []float32) { softmaxBy(expNEON, e, r, scale, stats) }
	l.softmaxBackward = func(e, ds []float32, r ragged, scale float32, stats, delta []float32) {
		softmaxBackwardBy(expNEON, e, ds, r, scale, stats, delta)
	}
	l.quantize = func(acc []int32, g []float32, a, b float32) {
		n := whole(len(g))
		if n > 0 {
			quantize128(first(acc, n), &g[0], n, a, b)
		}
		quantizeGeneric(acc[n:], g[n:], a, b)
	}
	l.adamW = func(p, m, v []float32, q []int32, h *adamScalars) {
		n := whole(len(p))
		if n > 0 {
			adamW128(&p[0], first(m, n), first(v, n), first(q, n), n, &h[0])
		}
		adamWGeneric(p[n:], m[n:], v[n:], q[n:], h)
	}
	return l
}

// oneInput and twoInputs join elementwise assembly with the plain Go for its remainder.
func oneInput(f func(y, x *float32, n int), rest func(y, x []float32)) func(y, x []float32) {
	return func(y, x []float32) {
		n := whole(len(x))
		if n > 0 {
			f(first(y, n), &x[0], n)
		}
		rest(y[n:], x[n:])
	}
}

func twoInputs(f func(y, a, b *float32, n int), rest func(y, a, b []float32)) func(y, a, b []float32) {
	return func(y, a, b []float32) {
		n := whole(len(y))
		if n > 0 {
			f(&y[0], first(a, n), first(b, n), n)
		}
		rest(y[n:], a[n:], b[n:])
	}
}

func swiGLUBackwardNEON(dgate, dup, gate, up, dy []float32) {
	n := whole(len(gate))
	if n > 0 {
		swiGLUBackward128(first(dgate, n), first(dup, n), &gate[0], first(up, n), first(dy, n), n)
	}
	swiGLUBackwardGeneric(dgate[n:], dup[n:], gate[n:], up[n:], dy[n:])
}

func expNEON(e, x []float32, sub float32) {
	n := whole(len(x))
	if n > 0 {
		exp128(first(e, n), &x[0], n, sub)
	}
	expGeneric(e[n:], x[n:], sub)
}

// whole rounds n down to whole vectors of 8.
func whole(n int) int { return n &^ 7 }
