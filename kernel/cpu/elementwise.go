package cpu

import (
	"shoal/kernel"
	"shoal/kernel/ref"
)

// Grains: elements per piece, for loops of about 0.5, 2 and 5 ns per element.
const (
	grainLight  = 1 << 15
	grainMedium = 1 << 13
	grainHeavy  = 1 << 11
)

// unary is an elementwise op with one input.
type unary[Y, X any] struct {
	f func(y []Y, x []X)
	y []Y
	x []X
}

func (a *unary[Y, X]) Do(_, lo, hi int) { a.f(a.y[lo:hi], a.x[lo:hi]) }

// binary is an elementwise op with two inputs.
type binary struct {
	f       func(y, a, b []float32)
	y, a, b []float32
}

func (a *binary) Do(_, lo, hi int) { a.f(a.y[lo:hi], a.a[lo:hi], a.b[lo:hi]) }

func (o *ops) Add(y, a, b kernel.Buffer) {
	run(o, &o.args.binary, binary{o.loops.add, f32(y), f32(a), f32(b)}, y.Len, grainLight)
}

func (o *ops) Mul(y, a, b kernel.Buffer) {
	run(o, &o.args.binary, binary{mul, f32(y), f32(a), f32(b)}, y.Len, grainLight)
}

// mul has no assembly, because it only ever follows matrix products that take hundreds of times as long.
func mul(y, a, b []float32) {
	a, b = a[:len(y)], b[:len(y)]
	for i := range y {
		y[i] = a[i] * b[i]
	}
}

type scaled struct {
	*ops
	y, x []float32
	by   float32
}

func (o *ops) Scale(y, x kernel.Buffer, by float32) {
	run(o, &o.args.scaled, scaled{o, f32(y), f32(x), by}, y.Len, grainLight)
}

func (a *scaled) Do(_, lo, hi int) { a.loops.scale(a.y[lo:hi], a.x[lo:hi], a.by) }

func (o *ops) GELU(y, x kernel.Buffer) {
	run(o, &o.args.f32Unary, unary[float32, float32]{o.loops.gelu, f32(y), f32(x)}, y.Len, grainHeavy)
}

func (o *ops) GELUBackward(dx, x, dy kernel.Buffer) {
	run(o, &o.args.binary, binary{o.loops.geluBackward, f32(dx), f32(x), f32(dy)}, dx.Len, grainHeavy)
}

func (o *ops) GELUErf(y, x kernel.Buffer) {
	run(o, &o.args.f32Unary, unary[float32, float32]{o.loops.geluErf, f32(y), f32(x)}, y.Len, grainHeavy)
}

func (o *ops) GELUErfBackward(dx, x, dy kernel.Buffer) {
	run(o, &o.args.binary, binary{o.loops.geluErfBackward, f32(dx), f32(x), f32(dy)}, dx.Len, grainHeavy)
}

func (o *ops) SwiGLU(y, gate, up kernel.Buffer) {
	run(o, &o.args.binary, binary{o.loops.swiGLU, f32(y), f32(gate), f32(up)}, y.Len, grainHeavy)
}

type swiGLUBackward struct {
	*ops
	dgate, dup, gate, up, dy []float32
}

func (o *ops) SwiGLUBackward(dgate, dup, gate, up, dy kernel.Buffer) {
	run(o, &o.args.swiGLUBackward, swiGLUBackward{o, f32(dgate), f32(dup), f32(gate), f32(up), f32(dy)},
		dy.Len, grainHeavy)
}

func (a *swiGLUBackward) Do(_, lo, hi int) {
	a.loops.swiGLUBackward(a.dgate[lo:hi], a.dup[lo:hi], a.gate[lo:hi], a.up[lo:hi], a.dy[lo:hi])
}

func (o *ops) ReLU(y, x kernel.Buffer) {
	run(o, &o.args.f32Unary, unary[float32, float32]{o.loops.relu, f32(y), f32(x)}, y.Len, grainLight)
}

func (o *ops) ReLUBackward(dx, x, dy kernel.Buffer) {
	run(o, &o.args.binary, binary{o.loops.reluBackward, f32(dx), f32(x), f32(dy)}, dx.Len, grainLight)
}

func (o *ops) AddI32(acc, x kernel.Buffer) {
	run(o, &o.args.i32Unary, unary[int32, int32]{o.loops.addI32, i32(acc), i32(x)}, acc.Len, grainLight)
}

func (o *ops) ToBF16(dst, src kernel.Buffer) {
	run(o, &o.args.toBF16, unary[uint16, float32]{o.loops.toBF16, bf16(dst), f32(src)}, dst.Len, grainLight)
}

func (o *ops) FromBF16(dst, src kernel.Buffer) {
	run(o, &o.args.fromBF16, unary[float32, uint16]{o.loops.fromBF16, f32(dst), bf16(src)}, dst.Len, grainLight)
}

type dequantize struct {
	y, levels, scales []float32
	codes             []byte
}

func (o *ops) Dequantize(dst, codes, levels, scales kernel.Buffer) {
	run(o, &o.args.dequantize, dequantize{f32(dst), f32(levels), f32(scales), kernel.Bytes(i32(codes))},
		scales.Len, grainLight/kernel.ScaleBlock)
}

// Do scales the 16 levels once for each block, so that an element costs only a lookup.
func (a *dequantize) Do(_, lo, hi int) {
	const n = kernel.ScaleBlock
	var scaled [16]float32
	for i := lo; i < hi; i++ {
		for k, level := range (*[16]float32)(a.levels) {
			scaled[k] = level * a.scales[i]
		}
		y, codes := (*[n]float32)(a.y[i*n:]), (*[n / 2]byte)(a.codes[i*n/2:])
		for k, pair := range codes {
			y[2*k], y[2*k+1] = scaled[pair>>4], scaled[pair&15]
		}
	}
}

type zero struct{ y kernel.Buffer }

func (o *ops) Zero(y kernel.Buffer) { run(o, &o.args.zero, zero{y}, y.Len, grainLight) }

func (a *zero) Do(_, lo, hi int) { ref.Ops{}.Zero(a.y.Slice(lo, hi-lo)) }

type copied struct{ dst, src kernel.Buffer }

func (o *ops) Copy(dst, src kernel.Buffer) {
	run(o, &o.args.copy, copied{dst, src}, dst.Len, grainLight)
}

func (a *copied) Do(_, lo, hi int) { ref.Ops{}.Copy(a.dst.Slice(lo, hi-lo), a.src.Slice(lo, hi-lo)) }
