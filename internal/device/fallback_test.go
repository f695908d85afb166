package device

import (
	"cmp"
	"errors"
	"testing"

	"shoal/kernel"
	"shoal/kernel/cpu"
)

// small stands in for a GPU that is full after a number of calls.
type small struct {
	*cpu.Device
	calls int
}

func (s *small) WasFull() bool {
	s.calls--
	return s.calls < 0
}

func openFallback(t *testing.T, calls int, hostBytes int64) fallback {
	gpu, err1 := cpu.New(cpu.Config{Threads: 1})
	host, err2 := cpu.New(cpu.Config{Threads: 2, Bytes: hostBytes})
	if err := cmp.Or(err1, err2); err != nil {
		t.Fatal(err)
	}
	d := newFallback(&small{gpu, calls}, host, func() {})
	t.Cleanup(func() { d.Close() })
	return d
}

// carved cuts all its buffers from a few that were allocated before.
type carved struct {
	kernel.Device
	left [3]kernel.Buffer // by type
}

func (c *carved) Free(kernel.Buffer) {}

func (c *carved) Alloc(_ kernel.Class, t kernel.DType, n int) kernel.Buffer {
	all := c.left[t]
	c.left[t] = all.Slice(n, all.Len-n)
	return all.Slice(0, n)
}

func TestEveryOpFindsMovedBuffers(t *testing.T) {
	d := openFallback(t, 3, 0)
	c := &carved{Device: d}
	for i := range c.left {
		c.left[i] = d.Alloc(kernel.Other, kernel.DType(i), 1<<19)
	}
	d.Alloc(kernel.Other, kernel.F32, 0)
	want, _ := kernel.Fingerprint(d.host)
	d.Each(1, 1, func(part kernel.Device, _ int) {
		c.Device = part
		if got, err := kernel.Fingerprint(c); got != want || err != nil || !d.moved.Load() {
			t.Errorf("fingerprint %s, %v, want %s; moved: %v", got, err, want, d.moved.Load())
		}
	})
}

func TestMove(t *testing.T) {
	for hostBytes, want := range map[int64]error{8: nil, 4: kernel.ErrMemory} {
		d := openFallback(t, 2, hostBytes)
		x, y := d.Alloc(kernel.Parameters, kernel.F32, 1), d.Alloc(kernel.Other, kernel.F32, 1)
		got := []float32{21}
		d.Upload(x, kernel.Bytes(got))
		d.Add(y, x, x)
		err := d.Download(kernel.Bytes(got), y)
		if !errors.Is(err, want) || err == nil && (got[0] != 42 || d.Meter().Live(kernel.Parameters) != 4) {
			t.Errorf("with %d bytes of main memory: %v, %v", hostBytes, got, err)
		}
	}
}
