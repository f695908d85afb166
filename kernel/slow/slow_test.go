package slow

import (
	"runtime"
	"testing"
	"time"

	"shoal/kernel"
	"shoal/kernel/ref"
)

// product times some products on dev and gives the last one's result.
func product(t *testing.T, dev kernel.Device, clock func() time.Duration) ([]byte, time.Duration) {
	const n = 48
	a, c := dev.Alloc(kernel.Activations, kernel.F32, n*n), dev.Alloc(kernel.Activations, kernel.F32, n*n)
	defer dev.Free(a)
	defer dev.Free(c)
	values := make([]float32, n*n)
	for i := range values {
		values[i] = float32(i%7) - 2.5
	}
	dev.Upload(a, kernel.Bytes(values))
	start := clock()
	for range 40 {
		dev.MatMul(kernel.NN, c, a, a, n, n, n, false)
	}
	out := make([]byte, 4*n*n)
	if err := dev.Download(out, c); err != nil {
		t.Fatal(err)
	}
	return out, clock() - start
}

func TestSlower(t *testing.T) {
	dev := ref.New()
	defer dev.Close()
	// The delay is a multiple of CPU time, so the baseline must not include time spent waiting for a core.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	want, quick := product(t, dev, cpuTime)
	for range 5 { // the machine may be busy
		_, again := product(t, dev, cpuTime)
		quick = min(quick, again)
	}
	got, long := product(t, Device(dev, 8), sinceStart)
	if string(got) != string(want) {
		t.Error("a slowed device computes different bits")
	}
	if long < 3*quick {
		t.Errorf("took %v when slowed 8 times, and %v at full speed", long, quick)
	}
}
