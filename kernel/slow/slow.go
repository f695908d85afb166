// Package slow slows a device down, so that one machine can simulate a mesh of unequal peers. Results don't change.
package slow

import (
	"runtime"
	"sync"
	"time"

	"shoal/kernel"
)

// Device wraps dev so that its heavy ops take factor times as long. factor must be at least 1.
func Device(dev kernel.Device, factor float64) kernel.Device {
	return &device{Device: dev, factor: factor}
}

// nap is the shortest sleep that operating systems time accurately.
const nap = time.Millisecond

var began = time.Now()

func sinceStart() time.Duration { return time.Since(began) }

type device struct {
	kernel.Device
	factor float64
	owed   time.Duration

	mu    sync.Mutex
	parts map[kernel.Device]*device // keyed by the device that Each provides
}

// begin marks the start of an op. It returns the thread's CPU time, not wall time, so that a busy machine doesn't slow
// the device further.
func (d *device) begin() time.Duration {
	runtime.LockOSThread()
	return cpuTime()
}

// stretch ends an op that began at start, and sleeps for the extra time it should take. Short delays add up until they
// reach nap.
func (d *device) stretch(start time.Duration) {
	d.owed += time.Duration(float64(cpuTime()-start) * (d.factor - 1))
	runtime.UnlockOSThread()
	if d.owed >= nap {
		before := time.Now()
		time.Sleep(d.owed)
		d.owed -= time.Since(before)
	}
}

// Each implements kernel.Parallel.
func (d *device) Each(n, most int, f func(kernel.Device, int)) {
	kernel.Each(d.Device, n, most, func(part kernel.Device, i int) { f(d.part(part), i) })
}

// part returns the slowed form of a part of the device.
func (d *device) part(of kernel.Device) *device {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.parts == nil {
		d.parts = map[kernel.Device]*device{}
	}
	if d.parts[of] == nil {
		d.parts[of] = &device{Device: of, factor: d.factor}
	}
	return d.parts[of]
}

func (d *device) MatMul(t kernel.Trans, c, a, b kernel.Buffer, m, n, k int, accumulate bool) {
	defer d.stretch(d.begin())
	d.Device.MatMul(t, c, a, b, m, n, k, accumulate)
}

func (d *device) GELU(y, x kernel.Buffer) {
	defer d.stretch(d.begin())
	d.Device.GELU(y, x)
}

func (d *device) GELUBackward(dx, x, dy kernel.Buffer) {
	defer d.stretch(d.begin())
	d.Device.GELUBackward(dx, x, dy)
}

func (d *device) GELUErf(y, x kernel.Buffer) {
	defer d.stretch(d.begin())
	d.Device.GELUErf(y, x)
}

func (d *device) GELUErfBackward(dx, x, dy kernel.Buffer) {
	defer d.stretch(d.begin())
	d.Device.GELUErfBackward(dx, x, dy)
}

func (d *device) SwiGLU(y, gate, up kernel.Buffer) {
	defer d.stretch(d.begin())
	d.Device.SwiGLU(y, gate, up)
}

func (d *device) SwiGLUBackward(dgate, dup, gate, up, dy kernel.Buffer) {
	defer d.stretch(d.begin())
	d.Device.SwiGLUBackward(dgate, dup, gate, up, dy)
}

func (d *device) LayerNorm(y, mean, rstd, x, gamma, beta kernel.Buffer, rows, cols int) {
	defer d.stretch(d.begin())
	d.Device.LayerNorm(y, mean, rstd, x, gamma, beta, rows, cols)
}

func (d *device) LayerNormWithEps(y, mean, rstd, x, gamma, beta kernel.Buffer, rows, cols int, eps float32) {
	defer d.stretch(d.begin())
	d.Device.LayerNormWithEps(y, mean, rstd, x, gamma, beta, rows, cols, eps)
}

func (d *device) LayerNormBackward(dx, dgamma, dbeta, dy, x, mean, rstd, gamma kernel.Buffer, rows, cols int) {
	defer d.stretch(d.begin())
	d.Device.LayerNormBackward(dx, dgamma, dbeta, dy, x, mean, rstd, gamma, rows, cols)
}

func (d *device) RMSNorm(y, rstd, x, gamma kernel.Buffer, rows, cols int, eps float32) {
	defer d.stretch(d.begin())
	d.Device.RMSNorm(y, rstd, x, gamma, rows, cols, eps)
}

func (d *device) RMSNormBackward(dx, dgamma, dy, x, rstd, gamma kernel.Buffer, rows, cols int) {
	defer d.stretch(d.begin())
	d.Device.RMSNormBackward(dx, dgamma, dy, x, rstd, gamma, rows, cols)
}

func (d *device) Attention(y, stats, qkv kernel.Buffer, s kernel.AttentionShape) {
	defer d.stretch(d.begin())
	d.Device.Attention(y, stats, qkv, s)
}

func (d *device) AttentionBackward(dqkv, dy, y, qkv, stats kernel.Buffer, s kernel.AttentionShape) {
	defer d.stretch(d.begin())
	d.Device.AttentionBackward(dqkv, dy, y, qkv, stats, s)
}

func (d *device) GroupedAttention(y, stats, q, k, v kernel.Buffer, s kernel.GroupedShape) {
	defer d.stretch(d.begin())
	d.Device.GroupedAttention(y, stats, q, k, v, s)
}

func (d *device) GroupedAttentionBackward(dq, dk, dv, dy, y, q, k, v, stats kernel.Buffer, s kernel.GroupedShape) {
	defer d.stretch(d.begin())
	d.Device.GroupedAttentionBackward(dq, dk, dv, dy, y, q, k, v, stats, s)
}

func (d *device) SumRows(dtable, dy kernel.Buffer, rows, cols, period int) {
	defer d.stretch(d.begin())
	d.Device.SumRows(dtable, dy, rows, cols, period)
}

func (d *device) Quantize(acc, g kernel.Buffer, shift int) {
	defer d.stretch(d.begin())
	d.Device.Quantize(acc, g, shift)
}
