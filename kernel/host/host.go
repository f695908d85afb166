// Package host implements device memory in Go's heap, the half of a kernel.Device that kernel/ref and kernel/cpu share.
// It allocates, meters, copies in and out, and records the first fault. It computes nothing.
package host

import (
	"errors"
	"fmt"
	"math"
	"sync"

	"shoal/kernel"
)

// ErrClosed is the error that a device reports after Close.
var ErrClosed = errors.New("kernel: the device is closed")

const (
	// spare is how far the pools may grow beyond the peak use before they drop empty segments.
	spare = 64 << 20
	// Buffers share segments that grow with their pool, between these sizes.
	minSegment, maxSegment = 64 << 10, 32 << 20
)

// Heap implements the memory methods of kernel.Device and kernel.Host. Ops compute before they return, so nothing here
// ever waits.
type Heap struct {
	// Limit caps the bytes allocated at any one time; 0 means no limit.
	Limit int64

	kernel.Cancellation
	meter kernel.Meter

	mu     sync.Mutex
	used   int // bytes in use
	most   int // peak of used since the last Trim
	err    error
	closed bool
	poison bool
	// state has a segment for each buffer that outlives a step, so that none of them pins the memory around it.
	state, work pool
	unused      []*memory // headers of freed allocations
}

// New returns an empty heap. With poison, new float memory holds NaN, which exposes reads of uninitialised memory.
func New(poison bool) *Heap { return &Heap{poison: poison} }

// memory is an allocation's header, reused by successive allocations. Only the slice for its type is set, and none
// after Free.
type memory struct {
	heap       *Heap
	generation int // counts Frees, so a stale Buffer has a lower value
	class      kernel.Class
	t          kernel.DType
	n          int
	f32        []float32
	i32        []int32
	u16        []uint16

	block block // zero if there are no elements, or they belong to the caller of Share
}

func (m *memory) DType() kernel.DType { return m.t }
func (m *memory) Len() int            { return m.n }
func (m *memory) size() int           { return m.n * m.t.Size() }

// F32, I32 and BF16 return the elements of a buffer that Checked has accepted.
func F32(b kernel.Buffer) []float32 { return b.Mem.(*memory).f32[b.Off:][:b.Len:b.Len] }
func I32(b kernel.Buffer) []int32   { return b.Mem.(*memory).i32[b.Off:][:b.Len:b.Len] }
func BF16(b kernel.Buffer) []uint16 { return b.Mem.(*memory).u16[b.Off:][:b.Len:b.Len] }

// Bytes returns the elements of a checked buffer as bytes.
func Bytes(b kernel.Buffer) []byte {
	switch b.Mem.DType() {
	case kernel.BF16:
		return kernel.Bytes(BF16(b))
	case kernel.I32:
		return kernel.Bytes(I32(b))
	}
	return kernel.Bytes(F32(b))
}

// Owns implements kernel.Host.
func (h *Heap) Owns(b kernel.Buffer) bool {
	m, ok := b.Mem.(*memory)
	return ok && m.heap == h && m.generation == b.Generation && !h.closed
}

// header returns an unused header.
func (h *Heap) header() *memory {
	n := len(h.unused)
	if n == 0 {
		return &memory{heap: h}
	}
	m := h.unused[n-1]
	h.unused = h.unused[:n-1]
	return m
}

// buffer returns a Buffer that covers all of m.
func (m *memory) buffer() kernel.Buffer {
	return kernel.Buffer{Mem: m, Len: m.n, Generation: m.generation}
}

// Fail implements kernel.Host.
func (h *Heap) Fail(err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.fail(err)
}

func (h *Heap) fail(err error) {
	if h.err == nil {
		h.err = err
	}
}

// Alloc implements kernel.Device.
func (h *Heap) Alloc(c kernel.Class, t kernel.DType, n int) kernel.Buffer {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed || n < 0 || n > math.MaxInt/4 || c >= kernel.NumClasses || t > kernel.I32 {
		h.fail(fmt.Errorf("kernel: Alloc of %d elements of %v for %v: not possible (closed: %v)", n, t, c, h.closed))
		return kernel.Buffer{}
	}
	if h.Limit > 0 && int64(h.used+n*t.Size()) > h.Limit {
		h.fail(fmt.Errorf("kernel: Alloc of %d elements of %v for %v: %w: %d of %d bytes are in use",
			n, t, c, kernel.ErrMemory, h.used, h.Limit))
		return kernel.Buffer{}
	}
	m := h.header()
	m.class, m.t, m.n = c, t, n
	if err := m.fill(); err != nil {
		h.fail(err)
		return kernel.Buffer{}
	}
	h.meter.Add(c, int64(m.size()))
	h.used += m.size()
	h.most = max(h.most, h.used)
	return m.buffer()
}

// take returns memory for a buffer of class c.
func (h *Heap) take(c kernel.Class, size int) block {
	p := &h.work
	switch c {
	case kernel.Parameters, kernel.Gradients, kernel.Optimizer, kernel.Backups:
		p = &h.state
	}
	b, ok := p.take(size, p == &h.state)
	if !ok {
		h.grow(p, size)
		b, _ = p.take(size, p == &h.state)
	}
	return b
}

// grow adds a segment of at least size bytes to p. It drops empty segments if the heap would get too large.
func (h *Heap) grow(p *pool, size int) {
	total, shared := max(h.most, h.used+size)+spare, min(max(p.size/2, minSegment), maxSegment)
	if h.Limit > 0 {
		total, shared = int(min(int64(total), h.Limit)), int(min(int64(shared), h.Limit/256))
	}
	if p == &h.work {
		size *= max(1, shared/size) // more buffers of this size are likely to follow
	}
	h.state.shrink(total - size - h.work.size)
	h.work.shrink(total - size - h.state.size)
	p.grow(size)
}

// fill allocates the elements. A length that the runtime refuses is an error, not a panic.
func (m *memory) fill() (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("kernel: Alloc of %d elements of %v for %v: %v", m.n, m.t, m.class, r)
		}
	}()
	if m.n == 0 {
		return nil
	}
	m.block = m.heap.take(m.class, m.size())
	m.view(m.block.segment.data[m.block.span.At:][:m.size()])
	if m.heap.poison {
		fillNaN(m.f32)
	}
	return nil
}

// view makes x the elements of m.
func (m *memory) view(x []byte) {
	switch m.t {
	case kernel.F32:
		m.f32 = kernel.View[float32](x)
	case kernel.I32:
		m.i32 = kernel.View[int32](x)
	case kernel.BF16:
		m.u16 = kernel.View[uint16](x)
	}
}

// Free implements kernel.Device. Freeing twice, or freeing a window or another device's buffer, is a fault.
func (h *Heap) Free(b kernel.Buffer) {
	if b.None() || h.closed {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	m, _ := b.Mem.(*memory)
	if !h.Owns(b) || b.Off != 0 || b.Len != m.n {
		h.fail(fmt.Errorf("kernel: Free of a buffer (offset %d, length %d) that is already freed or not from Alloc",
			b.Off, b.Len))
		return
	}
	if m.block.segment != nil {
		h.meter.Add(m.class, -int64(m.size()))
		h.used -= m.size()
		m.block.segment.Give(m.block.span)
	}
	*m = memory{heap: h, generation: m.generation + 1}
	h.unused = append(h.unused, m)
}

// Share implements kernel.Device.
func (h *Heap) Share(t kernel.DType, x []byte) kernel.Buffer {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed || t > kernel.I32 || len(x)%t.Size() != 0 {
		h.fail(fmt.Errorf("kernel: Share of %d bytes as %v: not possible (closed: %v)", len(x), t, h.closed))
		return kernel.Buffer{}
	}
	m := h.header()
	m.t, m.n = t, len(x)/t.Size()
	m.view(x)
	return m.buffer()
}

// Trim implements kernel.Device.
func (h *Heap) Trim() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.state.shrink(0)
	h.work.shrink(0)
	h.most, h.unused = h.used, nil
}

// Upload implements kernel.Device.
func (h *Heap) Upload(dst kernel.Buffer, src []byte) {
	if kernel.CheckTransfer(h, "Upload", dst, len(src)) {
		copy(Bytes(dst), src)
	}
}

// Download implements kernel.Device.
func (h *Heap) Download(dst []byte, src kernel.Buffer) error {
	if kernel.CheckTransfer(h, "Download", src, len(dst)) && h.Sync() == nil {
		copy(dst, Bytes(src))
	}
	return h.Sync()
}

// Sync implements kernel.Device.
func (h *Heap) Sync() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.err != nil {
		return h.err
	}
	return h.Cancelled()
}

// Meter implements kernel.Device.
func (h *Heap) Meter() *kernel.Meter { return &h.meter }

// Close implements kernel.Device: every buffer is invalid from now on.
func (h *Heap) Close() error {
	if h.closed {
		return nil
	}
	h.Fail(ErrClosed)
	h.closed = true
	h.state, h.work = pool{}, pool{}
	for c := kernel.Class(0); c < kernel.NumClasses; c++ {
		h.meter.Add(c, -h.meter.Live(c))
	}
	return nil
}
