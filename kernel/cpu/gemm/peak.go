package gemm

import "time"

// Peak measures this path's peak floating-point operations per second on one core, for about d. It runs independent
// fused multiply-adds on registers and counts each as two operations. The "generic" path uses a multiplication and an
// addition in plain Go.
func (k *Kernel) Peak(d time.Duration) float64 {
	const rounds = 1 << 14
	k.spin(rounds) // wakes the core
	n := 0
	start := time.Now()
	for time.Since(start) < d {
		k.spin(rounds)
		n += rounds
	}
	return float64(n) * float64(k.spinOps) / time.Since(start).Seconds()
}

// spinGeneric runs eight independent chains for n steps.
func spinGeneric(n int) {
	var a, b, c, d, e, f, g, h float32
	x, y := sink, sink+1
	for range n {
		a, b, c, d = a*x+y, b*x+y, c*x+y, d*x+y
		e, f, g, h = e*x+y, f*x+y, g*x+y, h*x+y
	}
	sink = (a + b + c + d + e + f + g + h) * 0
}

// sink stops the compiler from optimising spinGeneric away.
var sink float32
