package fsdp

import (
	"sync"

	"shoal/kernel"
)

// tracker is a Device that tracks the buffers of a step, so that they can all be freed wherever an attempt is aborted.
type tracker struct {
	kernel.Device
	*tracked
}

// tracked is the state shared by the trackers of a device and of its parts.
type tracked struct {
	mu    sync.Mutex
	live  map[kernel.Memory]kernel.Buffer
	parts map[kernel.Device]*tracker
}

func newTracker(dev kernel.Device) *tracker {
	return &tracker{dev, &tracked{live: map[kernel.Memory]kernel.Buffer{}, parts: map[kernel.Device]*tracker{}}}
}

// Each implements kernel.Parallel.
func (t *tracker) Each(n, most int, f func(kernel.Device, int)) {
	kernel.Each(t.Device, n, most, func(part kernel.Device, i int) { f(t.on(part), i) })
}

// on returns the tracker for a part of the device.
func (t *tracker) on(part kernel.Device) *tracker {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.parts[part] == nil {
		t.parts[part] = &tracker{part, t.tracked}
	}
	return t.parts[part]
}

// Alloc implements kernel.Device.
func (t *tracker) Alloc(c kernel.Class, d kernel.DType, n int) kernel.Buffer {
	b := t.Device.Alloc(c, d, n)
	switch c {
	case kernel.Parameters, kernel.Gradients, kernel.Optimizer, kernel.Backups:
	default:
		if !b.None() {
			t.mu.Lock()
			t.live[b.Mem] = b
			t.mu.Unlock()
		}
	}
	return b
}

// Free implements kernel.Device.
func (t *tracker) Free(b kernel.Buffer) {
	if !b.None() {
		t.mu.Lock()
		delete(t.live, b.Mem)
		t.mu.Unlock()
	}
	t.Device.Free(b)
}

// shared returns a device buffer that aliases x, or the zero Buffer if the device can't share host memory.
func (e *Engine) shared(x []int32) kernel.Buffer {
	return e.dev.Share(e.format.dtype(), kernel.Bytes(x))
}

// onDevice returns x as a device buffer, copying it only if necessary.
func (e *Engine) onDevice(x []int32) kernel.Buffer {
	b := e.shared(x)
	if b.None() {
		b = e.dev.Alloc(kernel.GradientWork, e.format.dtype(), len(x))
		e.dev.Upload(b, kernel.Bytes(x))
	}
	return b
}

// clear zeroes x, using all the device's cores if possible.
func (e *Engine) clear(x []int32) {
	b := e.shared(x)
	if b.None() {
		clear(x)
		return
	}
	e.dev.Zero(b)
	e.dev.Free(b)
}

// freeStep frees the buffers that an attempt has left behind.
func (t *tracker) freeStep() {
	for _, b := range t.live {
		t.Device.Free(b)
	}
	clear(t.live)
}

// concurrentBytes limits the memory used by concurrent tasks, each of which processes one microbatch's gradients or one
// piece of state. That memory is also limited to a quarter of Config.ActivationBudget. If two tasks don't fit, all
// cores work on a single task, whose ops are then large enough to split. A layer's forward pass needs temporary memory
// of a similar size.
const concurrentBytes = 32 << 20

// concurrency returns how many tasks may run at once if each needs this many elements.
func (e *Engine) concurrency(elements int) int {
	return int(max(1, min(concurrentBytes, e.cfg.ActivationBudget/4)/int64(4*max(1, elements))))
}
