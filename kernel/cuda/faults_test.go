//go:build linux && !nocuda && (amd64 || arm64)

package cuda

import (
	"errors"
	"fmt"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"

	"shoal/internal/sysinfo"
	"shoal/kernel"
	"shoal/kernel/cuda/testdriver"
	"shoal/kernel/host"
)

// Checks the errors that a user sees when no GPU is usable.
func TestOpenSaysWhyNot(t *testing.T) {
	load(t)
	for _, tc := range []struct {
		driver string // see testdriver/driver/settings.h
		index  int
		want   string
	}{
		{"devices=0", 0, "CUDA_ERROR_NO_DEVICE (100): the driver finds no GPU"},
		{"devices=2", 2, "GPU 2: cuDeviceGet: CUDA_ERROR_INVALID_DEVICE (101): there is no GPU with this index"},
		{"capability=52", 0, "compute capability 5.2, the kernels need 6.0"},
		{"version=10020", 0, "the driver is too old for the kernels: update it"},
		{"pinned=5000000", 0, "cuMemHostAlloc: CUDA_ERROR_OUT_OF_MEMORY (2)"},
	} {
		t.Setenv("SHOAL_TESTDRIVER", tc.driver)
		d, err := Open(Config{Index: tc.index})
		if err == nil {
			d.Close()
		}
		if err == nil || !strings.Contains(err.Error(), tc.want) {
			t.Errorf("%s: Open of GPU %d: %v, want an error with %q", tc.driver, tc.index, err, tc.want)
		}
	}
}

func TestDevices(t *testing.T) {
	load(t)
	t.Setenv("SHOAL_TESTDRIVER", "devices=2 version=12080 capability=90 memory=3000000")
	got, err := Devices()
	one := Info{
		Name: "test driver", UUID: "01000000-0000-0000-0000-000000000000", Capability: 90, Multiprocessors: 2,
		Memory: 3000000, Driver: 12080, Library: filepath.Join(testdriver.Build(t), "libcuda.so.1"),
	}
	other := one
	other.UUID = "01000000-0000-0000-0000-000000000001"
	if err != nil || !slices.Equal(got, []Info{one, other}) {
		t.Errorf("Devices: %v, %v; want %v and %v", got, err, one, other)
	}
	d := openWith(t, Config{Index: 1})
	defer d.Close()
	if err := d.Sync(); err != nil {
		t.Error(err)
	}
}

// Whenever a GPU fails, the result is a permanent error, never wrong numbers.
func TestGPUFails(t *testing.T) {
	load(t)
	for _, code := range []int{719, 999} {
		failed := 0
		for launch := 1; launch <= 12; launch++ {
			t.Setenv("SHOAL_TESTDRIVER", fmt.Sprintf("launch=%d:%d", launch, code))
			if doubles(t, 10, fmt.Sprintf("(%d)", code)) {
				failed++
			}
		}
		if failed != 10 {
			t.Errorf("%d of 12 runs with 10 launches each failed, want 10", failed)
		}
	}
}

// doubles computes 2^n on a new device and reports whether that failed. Any error must contain want.
func doubles(t *testing.T, n int, want string) (failed bool) {
	t.Helper()
	d := openWith(t, Config{})
	x := d.Alloc(kernel.Other, kernel.I32, 1)
	d.Upload(x, kernel.Bytes([]int32{1}))
	for range n {
		d.AddI32(x, x)
	}
	got := []int32{-2}
	err := d.Download(kernel.Bytes(got), x)
	switch {
	case err == nil && got[0] != 1<<n:
		t.Errorf("Download: %d without an error, want %d", got[0], 1<<n)
	case err != nil:
		d.Upload(x, kernel.Bytes([]int32{1}))
		d.Free(x)
		d.Zero(d.Alloc(kernel.Other, kernel.F32, 1000))
		d.Trim()
		if again := d.Sync(); got[0] != -2 || !strings.Contains(err.Error(), want) || again != err {
			t.Errorf("Download: %d, %v; Sync then: %v; want no data and the same error twice, with %s", got[0], err, again, want)
		}
	}
	if err := d.Close(); err != nil {
		t.Errorf("Close: %v", err)
	}
	return err != nil
}

// The caller never gets far ahead of the GPU. So it learns of a failure soon even if it never waits, and little work is
// left to run after Cancel.
func TestNeverFarAhead(t *testing.T) {
	load(t)
	t.Setenv("SHOAL_TESTDRIVER", "launch=1:719")
	d := open(t)
	defer d.Close()
	x := d.Alloc(kernel.Other, kernel.I32, 1)
	for launches := 0; d.fault() == nil; launches++ {
		if launches > (stretches+1)*stretchLaunches {
			t.Fatalf("the first launch's failure is still unreported after %d launches", launches)
		}
		d.AddI32(x, x)
	}
}

func TestCancel(t *testing.T) {
	d := open(t)
	defer d.Close()
	x := d.Alloc(kernel.Other, kernel.I32, 1)
	d.Upload(x, kernel.Bytes([]int32{1}))
	stop := errors.New("stop")
	d.Cancel(stop)
	d.AddI32(x, x)
	got := []int32{-1}
	if err := d.Download(kernel.Bytes(got), x); err != stop || d.Sync() != stop || got[0] != -1 {
		t.Errorf("Download: %d, %v; Sync: %v; want nothing and %v", got[0], err, d.Sync(), stop)
	}
}

// When memory runs short, cached and scratch memory are released. If that is not enough, Alloc and all later calls
// fail.
func TestOutOfMemory(t *testing.T) {
	load(t)
	t.Setenv("SHOAL_TESTDRIVER", "memory=1000000")
	d := openWith(t, Config{})
	defer d.Close()
	for n := range 10 {
		x := d.Alloc(kernel.Activations, kernel.F32, 150000+n) // 600 KB
		d.Zero(x)
		d.Free(x)
	}
	ops{card: d.card}.scratch(600000)
	x := d.Alloc(kernel.Activations, kernel.F32, 150000)
	if err := d.Sync(); err != nil {
		t.Fatal(err)
	}
	y := d.Alloc(kernel.Gradients, kernel.F32, 150000)
	d.Add(x, x, y)
	want := "Alloc of 150000 elements of f32 for gradients, with 600000 bytes in use: " +
		"cuMemAlloc: CUDA_ERROR_OUT_OF_MEMORY (2)"
	if err := d.Sync(); !y.None() || err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("Sync: %v, want an error with %q", err, want)
	}
	if !d.WasFull() || d.Sync() != nil {
		t.Errorf("the fault of Alloc stays: %v", d.Sync())
	}
	ops{card: d.card}.scratch(600000)
	if !d.WasFull() || d.Sync() != nil {
		t.Errorf("the fault of an op stays: %v", d.Sync())
	}
	if d.Add(x, x, y); d.WasFull() {
		t.Error("an invalid call counts as a full GPU")
	}
}

// Close releases all GPU and host memory, even while other devices use the same GPU.
func TestCloseLeavesNothing(t *testing.T) {
	stays := open(t)
	defer stays.Close()
	free := func() (n int64) {
		stays.do(func() (err error) { n, err = stays.driver.FreeMemory(); return err })
		return n
	}
	before, goroutines, resident := free(), runtime.NumGoroutine(), sysinfo.RSS()
	for range 50 {
		d := open(t)
		d.Upload(d.Alloc(kernel.Other, kernel.F32, 1000), make([]byte, 4000))
		d.Free(d.Alloc(kernel.Other, kernel.F32, 2000))
		ops{card: d.card}.scratch(3000)
		if err := d.Close(); err != nil {
			t.Fatal(err)
		}
		if d.Sync() != host.ErrClosed {
			t.Errorf("Sync after Close: %v", d.Sync())
		}
	}
	if now := free(); now != before {
		t.Errorf("%d bytes of the GPU were free, now %d", before, now)
	}
	if now := runtime.NumGoroutine(); now != goroutines {
		t.Errorf("there were %d goroutines, now %d", goroutines, now)
	}
	if grown := sysinfo.RSS() - resident; grown > 25*copySlots*slotBytes {
		t.Errorf("the process has grown by %d MB", grown>>20)
	}
}

// Measures the cost of looking for a GPU on a machine without a driver.
func BenchmarkWithoutDriver(b *testing.B) {
	for b.Loop() {
		if _, err := Devices(); err == nil {
			b.Skip("there is a driver")
		}
	}
}
