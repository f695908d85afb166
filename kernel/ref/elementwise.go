package ref

import (
	"math"

	"shoal/kernel"
)

// GELU in its tanh form is x * sigmoid(2u), u = sqrt(2/pi) (x + 0.044715 x^3), since (1 + tanh u)/2 = sigmoid(2u).
const (
	geluA = 1.5957691216057308 // 2 sqrt(2/pi)
	geluB = 0.044715 * geluA   // 2u = x (geluA + geluB x^2)
	geluC = 3 * geluB          // d(2u)/dx = geluA + geluC x^2
	geluX = float32(10)        // the derivative clamps x to +-10, where it is 1 or less than 3e-36
)

// GELU returns the GELU of one element.
func GELU(x float32) float32 {
	v := float32(x * (float32(geluB*float32(x*x)) + geluA))
	return x / (1 + Exp(-v))
}

// GELUBackward returns dy * gelu'(x), gelu' = s (1 + x (1-s) d(2u)/dx), s = 1/(1+e), 1-s = e s, e = exp(-2u).
func GELUBackward(x, dy float32) float32 {
	if x > geluX {
		x = geluX
	}
	if x < -geluX {
		x = -geluX
	}
	sq := float32(x * x)
	e := Exp(-float32(x * (float32(geluB*sq) + geluA)))
	s := 1 / (1 + e)
	slope := float32(geluC*sq) + geluA
	d := 1 + float32(float32(x*float32(e*s))*slope)
	return dy * float32(s*d)
}

// The normal distribution's tail beyond a >= 0 is exp(-a^2/2) (tail1 t + ... + tail9 t^9), t = 1/(1 + a/4). The
// polynomial, divided by t, interpolates at the Chebyshev nodes of 1/5 <= t <= 1. For smaller t, Exp gives 0.
const (
	tail1 = 0x1.98c4f6p-4
	tail2 = 0x1.9371c6p-4
	tail3 = 0x1.aa32b2p-4
	tail4 = 0x1.fdfb5ep-6
	tail5 = 0x1.a890c2p-3
	tail6 = -0x1.b97de6p-3
	tail7 = 0x1.396ccap-2
	tail8 = -0x1.44153p-3
	tail9 = 0x1.b9a4e6p-6

	invSqrt2Pi = 0.3989422804014327
)

// normalCDF returns the standard normal distribution function at x, and e = exp(-x^2/2).
func normalCDF(x float32) (cdf, e float32) {
	a := math.Float32frombits(math.Float32bits(x) &^ (1 << 31))
	t := 1 / (float32(a*0.25) + 1)
	q := float32(tail9 * t)
	for _, c := range [...]float32{tail8, tail7, tail6, tail5, tail4, tail3, tail2, tail1} {
		q = float32((q + c) * t)
	}
	e = Exp(float32(float32(x*x) * -0.5))
	tail := float32(q * e)
	if x > 0 {
		return 1 - tail, e
	}
	return tail, e
}

// GELUErf returns x * cdf(x), the GELU of one element without the tanh approximation.
func GELUErf(x float32) float32 {
	cdf, _ := normalCDF(x)
	return x * cdf
}

// GELUErfBackward returns dy * (cdf(x) + x * exp(-x^2/2) / sqrt(2 pi)).
func GELUErfBackward(x, dy float32) float32 {
	cdf, e := normalCDF(x)
	return dy * (cdf + float32(float32(x*e)*invSqrt2Pi))
}

// SwiGLU returns silu(gate) * up, silu(x) = x / (1 + exp(-x)).
func SwiGLU(gate, up float32) float32 { return gate / (1 + Exp(-gate)) * up }

// SwiGLUBackward returns dy * up * silu'(gate) and dy * silu(gate). With s = 1/(1 + exp(-gate)), silu = gate * s and
// silu' = s + silu * (1-s). This form is finite for every finite gate, so it needs no clamp.
func SwiGLUBackward(gate, up, dy float32) (dgate, dup float32) {
	s := 1 / (1 + Exp(-gate))
	silu := float32(gate * s)
	return float32(dy*up) * (s + float32(silu*(1-s))), dy * silu
}

// ReLU returns max(x, 0); NaN stays, -0 becomes +0.
func ReLU(x float32) float32 {
	if x > 0 || x != x {
		return x
	}
	return 0
}

// ReLUBackward returns dy where x > 0, else 0.
func ReLUBackward(x, dy float32) float32 {
	if x > 0 {
		return dy
	}
	return 0
}

// ToBF16 rounds to the nearest bfloat16, ties to even. Every NaN becomes 0x7fc0.
func ToBF16(x float32) uint16 {
	u := math.Float32bits(x)
	if x != x {
		return 0x7fc0
	}
	return uint16((u + 0x7fff + u>>16&1) >> 16)
}

// FromBF16 converts a bfloat16 to float32, exactly.
func FromBF16(x uint16) float32 { return math.Float32frombits(uint32(x) << 16) }

// Dequantize sets y[i] to levels[code i] * scales[i/kernel.ScaleBlock]. Each byte of codes holds two codes, the first
// in its upper half.
func Dequantize(y []float32, codes []byte, levels, scales []float32) {
	for i := range y {
		y[i] = levels[codes[i/2]>>(4-i%2*4)&15] * scales[i/kernel.ScaleBlock]
	}
}
