//go:build !nocuda && (linux || darwin || windows) && (amd64 || arm64)

package cuda

import (
	"math"

	"shoal/kernel"
)

// powers returns two float32 factors whose product is 2^shift. shift is clamped to the range in which it affects the
// result; see ref.Quantum.
func powers(shift int) (a, b uint64) {
	shift = min(max(shift, -252), 254)
	power := func(k int) uint64 { return f32(float32(math.Ldexp(1, k))) }
	return power(shift / 2), power(shift - shift/2)
}

func (o ops) Quantize(acc, g kernel.Buffer, shift int) {
	a, b := powers(shift)
	o.elements("quantize", acc.Len, address(acc), address(g), i64(acc.Len), a, b)
}

func (o ops) QuantizeStochastic(acc, g kernel.Buffer, shift int, key uint64) {
	a, b := powers(shift)
	o.elements("quantize_stochastic", acc.Len, address(acc), address(g), i64(acc.Len), a, b, key)
}

func (o ops) AddI32(acc, x kernel.Buffer) {
	o.elements("add_i32", acc.Len, address(acc), address(x), i64(acc.Len))
}

// SumSquares accumulates in scratch memory, because dst might not be aligned to 64 bits.
func (o ops) SumSquares(dst, x kernel.Buffer) {
	total := o.scratch(16)
	o.clear(total, 16)
	o.elements("sum_squares", x.Len, total, address(x), i64(x.Len))
	o.copy(address(dst), total, 16)
}

func (o ops) AdamW(p, m, v, q kernel.Buffer, h kernel.AdamW) {
	name := "adamw_i32"
	if q.Mem.DType() == kernel.F32 {
		name = "adamw_f32"
	}
	o.elements(name, p.Len, address(p), address(m), address(v), address(q), i64(p.Len),
		f32(h.Scale), f32(h.LR), f32(h.Decay), f32(h.Beta1), f32(h.Beta2), f32(h.Eps), f32(h.C1), f32(h.C2))
}
