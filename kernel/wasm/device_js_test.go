package wasm

import (
	"cmp"
	"fmt"
	"slices"
	"testing"

	"shoal/kernel"
	"shoal/kernel/kerneltest"
	"shoal/kernel/ref"
)

// These tests run in Node and in Chromium, see TestHosts.

func open(t testing.TB, o Options) *Device {
	t.Helper()
	d, err := New(o)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

const testBytes = 8 << 20

// TestSuite checks that every kind of device matches kernel/ref bit for bit.
func TestSuite(t *testing.T) {
	for _, c := range []struct {
		name    string
		o       Options
		device  string
		workers int
		shared  bool
	}{
		{"one", Options{}, "wasm/relaxed", 1, true},
		{"two", Options{Workers: 2}, "wasm/relaxed", 2, true},
		{"exact", Options{Workers: 2, exact: true}, "wasm/simd", 2, true},
		{"plain", Options{Workers: 2}, "wasm/relaxed", 1, false}, // on a page that isn't isolated
		{"unshared exact", Options{unshared: true, exact: true}, "wasm/simd", 1, false},
		{"old", Options{Workers: 3}, "wasm/simd", 3, true}, // where there is no relaxed SIMD
	} {
		c.o.Bytes = testBytes
		t.Run(c.name, func(t *testing.T) {
			d := open(t, c.o)
			if d.Name() != c.device || d.Workers() != c.workers || d.Shared() != c.shared {
				t.Errorf("a device %s of %d workers, shared: %v", d.Name(), d.Workers(), d.Shared())
			}
			if f, err := kernel.Fingerprint(d); err != nil {
				t.Error(err)
			} else {
				fmt.Println("it is", f)
			}
			if err := d.Close(); err != nil {
				t.Error(err)
			}
			kerneltest.Run(t, func(t *testing.T) kernel.Device { return open(t, c.o) })
		})
	}
}

// Large models reach addresses and offsets beyond 2 GiB, which are negative as int32. The table here is that of
// Qwen3-8B. It is never touched outside its last row, so it takes no real memory.
func TestBeyond2GiB(t *testing.T) {
	const vocab, dim = 151936, 4096
	for _, unshared := range []bool{false, true} {
		d := open(t, Options{Bytes: 4*vocab*dim + testBytes, unshared: unshared})
		low, err1 := kernel.Fingerprint(d)
		table := d.Alloc(kernel.Gathered, kernel.F32, vocab*dim)
		high, err2 := kernel.Fingerprint(d)

		want, got := make([]float32, dim), make([]float32, dim)
		ref.FillNormal(want, 1, 0, 1)
		y, id := d.Alloc(kernel.Other, kernel.F32, dim), d.Alloc(kernel.Other, kernel.I32, 1)
		if address(y) < 1<<31 {
			t.Errorf("the test must compute beyond 2 GiB, not at %#x", address(y))
		}
		d.Upload(table.Slice((vocab-1)*dim, dim), kernel.Bytes(want))
		d.Upload(id, kernel.Bytes([]int32{vocab - 1}))
		d.Embedding(y, table, id, 1, dim)
		if err := cmp.Or(err1, err2, d.Download(kernel.Bytes(got), y), d.Close()); err != nil {
			t.Fatal(err)
		}
		if same := slices.Equal(got, want); high != low || !same {
			t.Errorf("unshared=%v: fingerprint %s, want %s; the last row is right: %v", unshared, high, low, same)
		}
	}
}
