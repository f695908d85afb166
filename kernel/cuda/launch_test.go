//go:build linux && !nocuda && (amd64 || arm64)

package cuda

import (
	"testing"

	"shoal/kernel"
)

// A training step launches thousands of kernels.
func TestLaunchAllocatesNothing(t *testing.T) {
	d := open(t)
	defer d.Close()
	x := d.Alloc(kernel.Other, kernel.F32, 100)
	d.Zero(x)
	if n := testing.AllocsPerRun(100, func() { d.Add(x, x, x) }); n > 0 {
		t.Errorf("%v allocations per launch, want none", n)
	}
	s := kernel.AttentionShape{B: 1, T: 1, H: 1, D: 1}
	if n := testing.AllocsPerRun(5, func() { d.Attention(x.Slice(0, 1), x.Slice(1, 2), x.Slice(3, 3), s) }); n > 0 {
		t.Errorf("%v allocations per launch of attention, want none", n)
	}
	if err := d.Sync(); err != nil {
		t.Error(err)
	}
}
