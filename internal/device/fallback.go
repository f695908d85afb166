package device

import (
	"cmp"
	"sync/atomic"

	"shoal/kernel"
	"shoal/kernel/cpu"
	"shoal/kernel/host"
	"shoal/kernel/offload"
)

// card is what a fallback needs of a cuda.Device.
type card interface {
	offload.Part
	WasFull() bool
}

// fallback computes on a GPU until that runs out of memory. It then moves all buffers to the processor and goes on
// there, in the middle of a step if need be. The caller's Buffers stay valid.
type fallback struct {
	*both
	part kernel.Device // within Each: some of the processor's cores
}

// both is what a fallback shares with its parts.
type both struct {
	gpu    card
	host   *cpu.Device
	meter  kernel.Meter
	onMove func()
	moved  atomic.Bool
	held   map[kernel.Memory]held // the GPU's buffers; only read after the move, so parts need no lock
}

type held struct {
	class         kernel.Class
	onGPU, onHost kernel.Buffer
}

var _ kernel.Parallel = fallback{}

// newFallback takes ownership of two devices that hold no buffers.
func newFallback(gpu card, host *cpu.Device, onMove func()) fallback {
	d := &both{gpu: gpu, host: host, onMove: onMove, held: map[kernel.Memory]held{}}
	gpu.Meter().Within(&d.meter)
	host.Meter().Within(&d.meter)
	return fallback{both: d}
}

// now returns the device that has the buffers.
func (d *both) now() offload.Part {
	if d.moved.Load() {
		return d.host
	}
	return d.gpu
}

// at returns where b is now.
func (d *both) at(b kernel.Buffer) kernel.Buffer {
	if d.moved.Load() {
		if h, ok := d.held[b.Mem]; ok && h.onGPU.Generation == b.Generation {
			b.Mem, b.Generation = h.onHost.Mem, h.onHost.Generation
		}
	}
	return b
}

// do makes a call that may need memory, and repeats it on the processor if the GPU had none.
func (d fallback) do(call func(kernel.Device)) {
	call(cmp.Or[kernel.Device](d.part, d.now()))
	if !d.moved.Load() && d.gpu.WasFull() {
		d.move()
		call(d.host)
	}
}

// move leaves the GPU. Sync reports any error.
func (d *both) move() {
	for m, h := range d.held {
		d.gpu.Meter().Add(h.class, -int64(m.Len()*m.DType().Size())) // or the peak would count it twice
		h.onHost = d.host.Alloc(h.class, m.DType(), m.Len())
		if h.onHost.None() || d.gpu.Download(host.Bytes(h.onHost), h.onGPU) != nil {
			break
		}
		d.held[m] = h
	}
	d.host.Fail(cmp.Or(d.gpu.Sync(), d.gpu.Close()))
	d.moved.Store(true)
	d.onMove()
}

func (d fallback) Alloc(c kernel.Class, t kernel.DType, n int) (b kernel.Buffer) {
	d.do(func(on kernel.Device) { b = on.Alloc(c, t, n) })
	if !d.moved.Load() && !b.None() {
		d.held[b.Mem] = held{class: c, onGPU: b}
	}
	return b
}

func (d *both) Free(b kernel.Buffer) {
	if !d.moved.Load() {
		delete(d.held, b.Mem)
	}
	d.now().Free(d.at(b))
}

func (d fallback) Each(n, most int, f func(kernel.Device, int)) {
	kernel.Each(cmp.Or[kernel.Device](d.part, d.now()), n, most, func(part kernel.Device, i int) {
		if part == d.gpu { // it may be left during a call
			part = nil
		}
		f(fallback{d.both, part}, i)
	})
}

func (d *both) Cancel(err error) {
	d.host.Cancel(err)
	d.gpu.Cancel(err)
}

func (d *both) Name() string                                 { return d.now().Name() }
func (d *both) Trim()                                        { d.now().Trim() }
func (d *both) Share(t kernel.DType, x []byte) kernel.Buffer { return d.now().Share(t, x) }
func (d *both) Upload(dst kernel.Buffer, src []byte)         { d.now().Upload(d.at(dst), src) }
func (d *both) Download(dst []byte, src kernel.Buffer) error { return d.now().Download(dst, d.at(src)) }
func (d *both) Sync() error                                  { return d.now().Sync() }
func (d *both) Meter() *kernel.Meter                         { return &d.meter }
func (d *both) Close() error                                 { return cmp.Or(d.gpu.Close(), d.host.Close()) }
func (d *both) Owns(b kernel.Buffer) bool                    { return d.now().Owns(d.at(b)) }
func (d *both) Fail(err error)                               { d.now().Fail(err) }
func (d *both) Cancelled() error                             { return d.now().Cancelled() }
