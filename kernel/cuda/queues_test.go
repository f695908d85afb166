//go:build linux && !nocuda && (amd64 || arm64)

package cuda

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"shoal/kernel"
)

// In any sequence of uploads, ops, Frees and Allocs, each call sees the effects of the earlier ones. The test driver
// runs work only when something waits for it, so a missing dependency shows up as wrong data.
func TestOrderOfOpsAndCopies(t *testing.T) {
	d := open(t)
	defer d.Close()
	r := rand.New(rand.NewPCG(1, 2))
	const n = 100
	random := func() []int32 {
		x := make([]int32, n)
		for i := range x {
			x[i] = r.Int32()
		}
		return x
	}
	type pair struct {
		buffer kernel.Buffer
		want   []int32
	}
	var pairs []pair
	for range 6 {
		p := pair{d.Alloc(kernel.Other, kernel.I32, n), random()}
		d.Upload(p.buffer, kernel.Bytes(p.want))
		pairs = append(pairs, p)
	}
	for step := range 5000 {
		p, q := &pairs[r.IntN(len(pairs))], &pairs[r.IntN(len(pairs))]
		switch k := r.IntN(20); {
		case k < 12:
			d.AddI32(p.buffer, q.buffer)
			for i, x := range slices.Clone(q.want) {
				p.want[i] += x
			}
		case k < 16:
			p.want = random()
			d.Upload(p.buffer, kernel.Bytes(p.want))
		case k < 18:
			d.Free(p.buffer)
			*p = pair{d.Alloc(kernel.Other, kernel.I32, n), random()}
			d.Upload(p.buffer, kernel.Bytes(p.want))
		case k == 18:
			d.Trim()
		default:
			got := make([]int32, n)
			if err := d.Download(kernel.Bytes(got), p.buffer); err != nil {
				t.Fatal(err)
			}
			if !slices.Equal(got, p.want) {
				t.Fatalf("step %d: the GPU has %v, want %v", step, got[:3], p.want[:3])
			}
		}
	}
}

// Copies don't wait for ops on other memory. The op here fails as soon as anything waits for it.
func TestCopiesPassOps(t *testing.T) {
	load(t)
	t.Setenv("SHOAL_TESTDRIVER", "launch=1:719")
	d := open(t)
	defer d.Close()
	x, y := d.Alloc(kernel.Other, kernel.I32, 1), d.Alloc(kernel.Other, kernel.I32, 1)
	d.AddI32(x, x)
	d.Upload(y, kernel.Bytes([]int32{7}))
	got := []int32{0}
	if err := d.Download(kernel.Bytes(got), y); err != nil || got[0] != 7 {
		t.Errorf("Download: %d, %v; want 7", got[0], err)
	}
	if d.Sync() == nil {
		t.Error("Sync: no error")
	}
}

// Data larger than all pinned memory survives a round trip.
func TestLongTransfers(t *testing.T) {
	d := open(t)
	defer d.Close()
	want := make([]byte, (copySlots+3)*slotBytes+4)
	for i := range want {
		want[i] = byte(i % 251)
	}
	x := d.Alloc(kernel.Other, kernel.F32, len(want)/4)
	d.Upload(x, want)
	sent := want[:4]
	clear(sent) // may be reused
	got := make([]byte, len(want))
	if err := d.Download(got, x); err != nil {
		t.Fatal(err)
	}
	copy(sent, []byte{0, 1, 2, 3})
	if !bytes.Equal(got, want) {
		t.Error("what came back differs")
	}
}
