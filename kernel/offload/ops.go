package offload

import (
	"shoal/kernel"
	"shoal/kernel/host"
)

// ops runs ops on the GPU, except the ops on shards, which this file overrides. Buffers are already checked. Any other
// mix of host and GPU buffers is rejected by the part that receives it.
type ops struct {
	kernel.Ops // the GPU's
	d          *Device
}

// onHost reports whether b is in the host's memory.
func (o ops) onHost(b kernel.Buffer) bool { return o.d.host.Owns(b) }

func (o ops) Zero(y kernel.Buffer) { o.d.of(y).Zero(y) }

func (o ops) Copy(dst, src kernel.Buffer) {
	switch to, from := o.onHost(dst), o.onHost(src); {
	case to == from:
		o.d.of(dst).Copy(dst, src)
	case to:
		o.d.Fail(o.d.gpu.Download(host.Bytes(dst), src))
	default:
		o.d.gpu.Upload(dst, host.Bytes(src))
	}
}

// withTemp calls f with a temporary buffer that is on near's device and has far's type and length.
func (o ops) withTemp(near, far kernel.Buffer, f func(t kernel.Buffer)) {
	part := o.d.of(near)
	t := part.Alloc(kernel.Gathered, far.Mem.DType(), far.Len)
	if !t.None() {
		f(t)
		part.Free(t)
	}
}

func (o ops) ToBF16(dst, src kernel.Buffer) {
	if o.onHost(dst) == o.onHost(src) {
		o.d.of(src).ToBF16(dst, src)
		return
	}
	o.withTemp(src, dst, func(t kernel.Buffer) {
		o.d.of(src).ToBF16(t, src)
		o.Copy(dst, t)
	})
}

func (o ops) FromBF16(dst, src kernel.Buffer) {
	if o.onHost(dst) == o.onHost(src) {
		o.d.of(dst).FromBF16(dst, src)
		return
	}
	o.withTemp(dst, src, func(t kernel.Buffer) {
		o.Copy(t, src)
		o.d.of(dst).FromBF16(dst, t)
	})
}

func (o ops) AddI32(acc, x kernel.Buffer) {
	if o.onHost(acc) == o.onHost(x) {
		o.d.of(acc).AddI32(acc, x)
		return
	}
	o.withTemp(acc, x, func(t kernel.Buffer) {
		o.Copy(t, x)
		o.d.of(acc).AddI32(acc, t)
	})
}

func (o ops) SumSquares(dst, x kernel.Buffer) {
	if o.onHost(dst) == o.onHost(x) {
		o.d.of(x).SumSquares(dst, x)
		return
	}
	o.withTemp(x, dst, func(t kernel.Buffer) {
		o.d.of(x).SumSquares(t, x)
		o.Copy(dst, t)
	})
}

func (o ops) AdamW(p, m, v, q kernel.Buffer, h kernel.AdamW) { o.d.of(p).AdamW(p, m, v, q, h) }
