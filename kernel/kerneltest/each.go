package kerneltest

import (
	"slices"
	"sync/atomic"
	"testing"

	"shoal/kernel"
	"shoal/kernel/ref"
)

// runEach tests kernel.Each. Every call reads an earlier result, allocates its own memory, and writes its window of a
// shared buffer.
func runEach(t *testing.T, open func(t *testing.T) kernel.Device) {
	const n, size = 7, 24
	d, r := open(t), ref.New()
	defer func() { _, _ = d.Close(), r.Close() }()
	for _, most := range []int{1, 3, n} {
		got, want := squares(t, d, n, size, most), squares(t, r, n, size, most)
		if !slices.Equal(got, want) {
			t.Errorf("at most %d at a time: %v, want %v", most, got, want)
		}
	}
	kernel.Each(d, n, n, func(d kernel.Device, i int) {
		if i == n/2 {
			d.Zero(kernel.Buffer{})
		}
	})
	if d.Sync() == nil {
		t.Error("a wrong op in a call of Each was not noticed")
	}
}

// squares returns (i A)^2 for each i below n, where A is (size, size).
func squares(t *testing.T, d kernel.Device, n, size, most int) []float32 {
	t.Helper()
	a, all := d.Alloc(kernel.Other, kernel.F32, size*size), d.Alloc(kernel.Other, kernel.F32, n*size*size)
	x := make([]float32, size*size)
	ref.FillUniform(x, 1, 0, 1)
	d.Upload(a, kernel.Bytes(x))
	d.Add(a, a, a)
	var now, calls atomic.Int32
	kernel.Each(d, n, most, func(d kernel.Device, i int) {
		if calls.Add(1); now.Add(1) > int32(most) {
			t.Errorf("more than %d calls at a time", most)
		}
		defer now.Add(-1)
		b := d.Alloc(kernel.Other, kernel.F32, size*size)
		d.Zero(b)
		for range i {
			d.Add(b, b, a)
		}
		d.MatMul(kernel.NN, all.Slice(i*size*size, size*size), b, b, size, size, size, false)
		d.Free(b)
	})
	if calls.Load() != int32(n) {
		t.Errorf("%d calls, want %d", calls.Load(), n)
	}
	got := make([]float32, n*size*size)
	if err := d.Download(kernel.Bytes(got), all); err != nil {
		t.Fatal(err)
	}
	d.Free(a)
	d.Free(all)
	if live := d.Meter().Live(kernel.Other); live != 0 {
		t.Errorf("%d bytes live at the end", live)
	}
	return got
}
