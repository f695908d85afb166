package kerneltest

import "math"

// near is a value v with an error bound e: a device may compute anything within e of v. Its methods propagate the
// bound, assuming that the device rounds as rounded and sum describe.
type near struct{ v, e float64 }

// Relative errors of rounding to nearest. The float32 error is doubled, because fast exponentials are less accurate.
const (
	bf16Error    = 0x1p-8
	float32Error = 0x1p-23
)

func (a near) plus(b near) near  { return near{a.v + b.v, a.e + b.e} }
func (a near) minus(b near) near { return near{a.v - b.v, a.e + b.e} }

func (a near) times(b near) near {
	return near{a.v * b.v, math.Abs(a.v)*b.e + math.Abs(b.v)*a.e + a.e*b.e}
}

// over returns a/b. b must be greater than its error.
func (a near) over(b near) near {
	q := a.v / b.v
	return near{q, (a.e + math.Abs(q)*b.e) / (b.v - b.e)}
}

// exp returns e^a, including the error of rounding a to float32.
func (a near) exp() near {
	a = a.rounded(float32Error)
	v := math.Exp(a.v)
	return near{v, v * math.Expm1(a.e)}.rounded(4 * float32Error)
}

func (a near) rounded(relative float64) near {
	a.e += relative * (math.Abs(a.v) + a.e)
	return a
}

// sum returns f(0) + ... + f(n-1), allowing for float32 additions in any order.
func sum(n int, f func(i int) near) near {
	var s near
	size := 0.0
	for i := range n {
		x := f(i)
		s = s.plus(x)
		size += math.Abs(x.v) + x.e
	}
	s.e += float64(n) * float32Error * size
	return s
}

// dot returns the sum of products of n pairs.
func dot(n int, a, b func(i int) near) near {
	return sum(n, func(i int) near { return a(i).times(b(i)) })
}
