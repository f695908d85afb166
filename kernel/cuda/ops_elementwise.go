//go:build !nocuda && (linux || darwin || windows) && (amd64 || arm64)

package cuda

import "shoal/kernel"

func (o ops) Mul(y, a, b kernel.Buffer) {
	o.elements("product", y.Len, address(y), address(a), address(b), i64(y.Len))
}

func (o ops) Scale(y, x kernel.Buffer, by float32) {
	o.elements("scaled", y.Len, address(y), address(x), f32(by), i64(y.Len))
}

func (o ops) Add(y, a, b kernel.Buffer) {
	o.elements("add", y.Len, address(y), address(a), address(b), i64(y.Len))
}

func (o ops) Zero(y kernel.Buffer) { o.clear(address(y), y.Len*y.Mem.DType().Size()) }

func (o ops) Copy(dst, src kernel.Buffer) {
	o.copy(address(dst), address(src), dst.Len*dst.Mem.DType().Size())
}

func (o ops) GELU(y, x kernel.Buffer) { o.elements("gelu", y.Len, address(y), address(x), i64(y.Len)) }

func (o ops) GELUBackward(dx, x, dy kernel.Buffer) {
	o.elements("gelu_backward", dx.Len, address(dx), address(x), address(dy), i64(dx.Len))
}

func (o ops) GELUErf(y, x kernel.Buffer) {
	o.elements("gelu_erf", y.Len, address(y), address(x), i64(y.Len))
}

func (o ops) GELUErfBackward(dx, x, dy kernel.Buffer) {
	o.elements("gelu_erf_backward", dx.Len, address(dx), address(x), address(dy), i64(dx.Len))
}

func (o ops) SwiGLU(y, gate, up kernel.Buffer) {
	o.elements("swiglu", y.Len, address(y), address(gate), address(up), i64(y.Len))
}

func (o ops) SwiGLUBackward(dgate, dup, gate, up, dy kernel.Buffer) {
	o.elements("swiglu_backward", dy.Len, address(dgate), address(dup), address(gate), address(up), address(dy),
		i64(dy.Len))
}

func (o ops) ReLU(y, x kernel.Buffer) { o.elements("relu", y.Len, address(y), address(x), i64(y.Len)) }

func (o ops) ReLUBackward(dx, x, dy kernel.Buffer) {
	o.elements("relu_backward", dx.Len, address(dx), address(x), address(dy), i64(dx.Len))
}

func (o ops) ToBF16(dst, src kernel.Buffer) {
	o.elements("to_bf16", dst.Len, address(dst), address(src), i64(dst.Len))
}

func (o ops) FromBF16(dst, src kernel.Buffer) {
	o.elements("from_bf16", dst.Len, address(dst), address(src), i64(dst.Len))
}

func (o ops) Dequantize(dst, codes, levels, scales kernel.Buffer) {
	o.elements("dequantize", dst.Len, address(dst), address(codes), address(levels), address(scales), i64(dst.Len))
}
