//go:build linux && !nocuda && (amd64 || arm64)

package cuda

import (
	"math/rand/v2"
	"testing"

	"shoal/kernel"
)

// Samples of different lengths give every microbatch its own sizes. The cache must still serve nearly all of them.
func TestCacheWithChangingSizes(t *testing.T) {
	d := open(t)
	defer d.Close()
	r := rand.New(rand.NewPCG(1, 2))
	allocations, buffers := map[kernel.Memory]bool{}, 0
	for range 200 {
		rows, bytes := 50+r.IntN(950), 0
		var live []kernel.Buffer
		for _, cols := range []int{1, 9, 9, 3, 3, 9, 1, 24, 24, 24, 9} {
			b := d.Alloc(kernel.Activations, kernel.F32, rows*cols)
			live, bytes, allocations[b.Mem] = append(live, b), bytes+4*rows*cols, true
		}
		if got := d.Meter().Live(kernel.Activations); got != int64(bytes) {
			t.Fatalf("the meter counts %d bytes, want %d", got, bytes)
		}
		for _, b := range live {
			d.Free(b)
		}
		buffers += len(live)
	}
	if err := d.Sync(); err != nil || len(allocations) > buffers/25 {
		t.Errorf("%d allocations for %d buffers, want at most 4%%; error: %v", len(allocations), buffers, err)
	}
}

// On a nearly full GPU, a small buffer must not tie up a large cached allocation.
func TestFullGPUWastesNothing(t *testing.T) {
	load(t)
	t.Setenv("SHOAL_TESTDRIVER", "memory=1000000")
	d := open(t)
	defer d.Close()
	d.Free(d.Alloc(kernel.Activations, kernel.F32, 150000)) // 600 KB
	d.Alloc(kernel.Activations, kernel.F32, 75000)
	d.Alloc(kernel.Activations, kernel.F32, 150000)
	if err := d.Sync(); err != nil {
		t.Error(err)
	}
}
