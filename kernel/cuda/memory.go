//go:build !nocuda && (linux || darwin || windows) && (amd64 || arm64)

package cuda

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"

	"shoal/kernel"
	"shoal/kernel/cuda/internal/driver"
)

// memory is one GPU allocation, reused by successive buffers.
type memory struct {
	card       *card
	at         driver.Address
	bytes      int // may exceed the size of its buffer: see reuse
	generation int // counts Frees, so a stale Buffer has a lower value
	class      kernel.Class
	t          kernel.DType
	n          int

	stretch int // the last stretch of ops that used it
	copied  int // the last copy to it: see queues
}

func (m *memory) DType() kernel.DType { return m.t }
func (m *memory) Len() int            { return m.n }

// size returns the bytes that the current buffer uses.
func (m *memory) size() int { return m.n * m.t.Size() }

// element returns the address of element i.
func (m *memory) element(i int) driver.Address { return m.at + uint64(i*m.t.Size()) }

// memories tracks all allocations. Allocating and freeing stall the GPU, so freed memory is cached.
type memories struct {
	meter  kernel.Meter
	free   []*memory // by size, then oldest first, since queued work is least likely to still use it
	kept   int       // bytes in free
	used   int       // bytes of the allocations that hold a buffer
	wasted int       // the part of used that lies beyond the buffers' ends
	room   int       // free bytes on the GPU after the last allocation
	most   int       // peak of used since the last Trim
	taken  map[driver.Address]bool

	work      driver.Address // for scratch
	workBytes int
}

// spare is how far used plus cached memory may exceed 9/8 of the peak use. Some slack is needed because a step's sizes
// are never all in use at once. Above this limit the whole cache is released, so obsolete sizes don't stay forever.
const spare = 256 << 20

// Owns implements kernel.Host.
func (g *card) Owns(b kernel.Buffer) bool {
	m, ok := b.Mem.(*memory)
	return ok && m.card == g && m.generation == b.Generation && !g.closed
}

// Alloc implements kernel.Device.
func (g *card) Alloc(c kernel.Class, t kernel.DType, n int) kernel.Buffer {
	if g.closed || n < 0 || n > math.MaxInt/4 || c >= kernel.NumClasses || t > kernel.I32 {
		g.Fail(fmt.Errorf("kernel: Alloc of %d elements of %v for %v: not possible (closed: %v)", n, t, c, g.closed))
		return kernel.Buffer{}
	}
	m := g.reuse(c, n*t.Size())
	if m == nil {
		m = &memory{card: g, bytes: n * t.Size(), stretch: -stretches}
		g.do(func() (err error) {
			if m.at, err = g.take(m.bytes); err != nil {
				err = fmt.Errorf("Alloc of %d elements of %v for %v, with %d bytes in use: %w", n, t, c, g.used, err)
			}
			return err
		})
		if g.fault() != nil {
			return kernel.Buffer{}
		}
	}
	m.class, m.t, m.n = c, t, n
	g.meter.Add(c, int64(m.size()))
	g.used += m.bytes
	g.wasted += m.bytes - m.size()
	g.most = max(g.most, g.used)
	return kernel.Buffer{Mem: m, Len: n, Generation: m.generation}
}

// reuse returns cached memory for a buffer of this size, or nil. Activation sizes vary with sample length, so an
// activation may reuse an allocation up to four times its size if the GPU has plenty of free memory.
func (g *card) reuse(c kernel.Class, bytes int) *memory {
	most := bytes
	if c == kernel.Activations {
		most += max(0, min(3*bytes, g.room/8-g.wasted))
	}
	i := g.firstFree(bytes)
	if i == len(g.free) || g.free[i].bytes > most {
		return nil
	}
	m := g.free[i]
	g.free = slices.Delete(g.free, i, i+1)
	g.kept -= m.bytes
	return m
}

// firstFree returns the index in g.free of the first memory with at least this many bytes, or len(g.free).
func (g *card) firstFree(bytes int) int {
	i, _ := slices.BinarySearchFunc(g.free, bytes, func(m *memory, bytes int) int { return cmp.Compare(m.bytes, bytes) })
	return i
}

// take allocates GPU memory, releasing the cache first if memory is short. It checks the free memory beforehand,
// because on Windows a full GPU is not an error: the driver falls back to slow host memory.
func (g *card) take(bytes int) (driver.Address, error) {
	free, err := g.driver.FreeMemory()
	if err == nil && free < int64(bytes) {
		err = g.freeCache()
	}
	if err != nil {
		return 0, err
	}
	at, err := g.driver.Alloc(max(bytes, 1))
	if outOfMemory(err) {
		if err := g.freeCache(); err != nil {
			return 0, err
		}
		if at, err = g.driver.Alloc(max(bytes, 1)); outOfMemory(err) {
			return 0, fullError{err}
		}
	}
	if err == nil {
		g.taken[at] = true
		g.room = int(free) - bytes
	}
	return at, err
}

func outOfMemory(err error) bool {
	e, ok := errors.AsType[*driver.Error](err)
	return ok && e.Code == driver.OutOfMemory
}

// fullError is the one fault that leaves the GPU and its buffers intact.
type fullError struct{ error }

// WasFull reports whether the device's fault is that an Alloc or an op found no memory, and clears such a fault. That
// call and all later ones must then be repeated. This is safe, as ops get their memory before they change an input.
func (g *card) WasFull() bool {
	_, full := errors.AsType[fullError](g.err)
	if full {
		g.err = nil
	}
	return full
}

// give frees memory from take. No queued work may still use it.
func (g *card) give(at driver.Address) error {
	delete(g.taken, at)
	return g.driver.Free(at)
}

// freeCache frees the cache and the scratch memory. The next op that needs scratch memory allocates it again.
func (g *card) freeCache() error {
	err := cmp.Or(g.finish(), g.freeScratch())
	for _, m := range g.free {
		err = cmp.Or(err, g.give(m.at))
	}
	g.free, g.kept = nil, 0
	return err
}

// freeAll frees every allocation.
func (g *card) freeAll() error {
	err := g.finish()
	for at := range g.taken {
		err = cmp.Or(err, g.give(at))
	}
	return err
}

// Free implements kernel.Device. Work that is already queued finishes with the memory before any later use.
func (g *card) Free(b kernel.Buffer) {
	if b.None() || g.closed {
		return
	}
	m, _ := b.Mem.(*memory)
	if !g.Owns(b) || b.Off != 0 || b.Len != m.n {
		g.Fail(fmt.Errorf("kernel: Free of a buffer (offset %d, length %d) that is already freed or not from Alloc",
			b.Off, b.Len))
		return
	}
	g.meter.Add(m.class, -int64(m.size()))
	m.generation++
	g.used -= m.bytes
	g.wasted -= m.bytes - m.size()
	g.kept += m.bytes
	g.free = slices.Insert(g.free, g.firstFree(m.bytes+1), m)
	if g.used+g.kept > g.most+g.most/8+spare {
		g.Trim()
	}
}

// Trim implements kernel.Device.
func (g *card) Trim() {
	g.do(g.freeCache)
	g.most = g.used
}

// scratch returns at least this many bytes, aligned to 256, for the launches of one op. The next op reuses them.
func (o ops) scratch(bytes int) uint64 {
	if bytes > o.workBytes {
		o.do(func() error { return o.growScratch(bytes) })
	}
	return o.work
}

func (g *card) freeScratch() error {
	if g.workBytes == 0 {
		return nil
	}
	g.workBytes = 0
	return g.give(g.work)
}

func (g *card) growScratch(bytes int) error {
	if err := cmp.Or(g.finish(), g.freeScratch()); err != nil {
		return err
	}
	at, err := g.take(bytes)
	if err != nil {
		return fmt.Errorf("%d bytes of scratch memory for an op: %w", bytes, err)
	}
	g.work, g.workBytes = at, bytes
	return nil
}

// Share implements kernel.Device: a GPU does not compute in Go's memory.
func (g *card) Share(kernel.DType, []byte) kernel.Buffer { return kernel.Buffer{} }

// Meter implements kernel.Device.
func (g *card) Meter() *kernel.Meter { return &g.meter }
