package fsdp

import (
	"sync"

	"shoal/kernel"
)

// tracker is a Device that knows which buffers belong to a step: when an attempt is aborted they are all freed at once,
// wherever it stood.
type tracker struct {
	kernel.Device
	*tracked
}

// tracked is what the trackers of a device and of those that share its memory have in common.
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

// on is the tracker of a part of the device.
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

// shared is x on the device without a copy, or the zero Buffer where that is not possible.
func (e *Engine) shared(x []int32) kernel.Buffer {
	return e.dev.Share(e.format.dtype(), kernel.Bytes(x))
}

// onDevice is x on the device: without a copy, if that is possible.
func (e *Engine) onDevice(x []int32) kernel.Buffer {
	b := e.shared(x)
	if b.None() {
		b = e.dev.Alloc(kernel.GradientWork, e.format.dtype(), len(x))
		e.dev.Upload(b, kernel.Bytes(x))
	}
	return b
}

// clear zeroes x, by all of the device's cores if it can.
func (e *Engine) clear(x []int32) {
	b := e.shared(x)
	if b.None() {
		clear(x)
		return
	}
	e.dev.Zero(b)
	e.dev.Free(b)
}

// freeStep frees what an attempt has left.
func (t *tracker) freeStep() {
	for _, b := range t.live {
		t.Device.Free(b)
	}
	clear(t.live)
}

// concurrentBytes is how many bytes there are for the gradients of several microbatches, or pieces of the state, at the same time; a quarter
// of Config.ActivationBudget, if that is less. Where two don't fit, all cores work on one: its ops are large enough for that. What
// a layer's forward pass needs for a while is of the same order.
const concurrentBytes = 32 << 20

// concurrency is how many of them may be computed at the same time, if each needs so many elements.
func (e *Engine) concurrency(elements int) int {
	return int(max(1, min(concurrentBytes, e.cfg.ActivationBudget/4)/int64(4*max(1, elements))))
}
