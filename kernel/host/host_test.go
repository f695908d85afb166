package host

import (
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"shoal/kernel"
)

func TestPoisonMarksWhatNobodyWrote(t *testing.T) {
	h := New(true)
	for range 2 { // fresh, then from the pool
		b := h.Alloc(kernel.Other, kernel.F32, 5)
		for i, v := range F32(b) {
			if !math.IsNaN(float64(v)) {
				t.Fatalf("element %d is %v, want NaN", i, v)
			}
		}
		clear(F32(b))
		h.Free(b)
	}
}

func TestPoolReusesAndStaysBounded(t *testing.T) {
	h := New(false)
	b := h.Alloc(kernel.Other, kernel.F32, 1000)
	first := &F32(b)[0]
	h.Free(b)
	b = h.Alloc(kernel.Other, kernel.F32, 1000)
	if &F32(b)[0] != first {
		t.Error("memory of the same length was not reused")
	}
	h.Free(b)
	var live []kernel.Buffer
	for i := range 40 {
		live = append(live, h.Alloc(kernel.Other, kernel.F32, 1<<20+i)) // 4 MiB each
	}
	most := h.used
	for _, b := range live {
		h.Free(b)
	}
	if h.kept() < most {
		t.Errorf("peak use was %d bytes, but only %d were cached", most, h.kept())
	}
	for i := range 40 { // lengths that nobody asks for again
		h.Free(h.Alloc(kernel.Other, kernel.I32, 1<<20+i))
		if got := h.used + h.kept(); got > most+spare {
			t.Fatalf("the heap has %d bytes, %d more than were in use at once", got, got-most)
		}
	}
	h.Trim()
	if h.kept() != 0 {
		t.Errorf("after Trim %d bytes are kept", h.kept())
	}
	if err := h.Sync(); err != nil {
		t.Error(err)
	}
}

// kept returns the bytes that the pools hold for reuse.
func (h *Heap) kept() (n int) {
	for _, s := range slices.Concat(h.state.segments, h.work.segments) {
		n += int(s.Size() - s.Used())
	}
	return n
}

// A language model's samples differ in length, so buffer sizes rarely repeat.
func TestChangingSizesReuseMemory(t *testing.T) {
	h, r := New(false), rand.New(rand.NewPCG(1, 2))
	alloc := func(n int) kernel.Buffer { return h.Alloc(kernel.Activations, kernel.F32, n) }
	seen, taken := map[*segment]bool{}, 0
	for range 300 {
		rows := 100 + r.IntN(400)
		var kept []kernel.Buffer
		for range 30 {
			temp := alloc(rows * 1536)
			kept = append(kept, alloc(rows), alloc(rows*576), alloc(rows*1536))
			h.Free(temp)
		}
		for _, b := range append(kept, alloc(7<<20), alloc(rows*6000)) { // the head's gradient and logits
			if s := b.Mem.(*memory).block.segment; !seen[s] {
				seen[s], taken = true, taken+len(s.data)
			}
			h.Free(b)
		}
	}
	if taken > h.most+spare {
		t.Errorf("all steps together took %d MiB from Go, for a peak use of %d MiB", taken>>20, h.most>>20)
	}
}

// Shard sizes change with each view. Memory from old shards must not pile up or be pinned by smaller shards.
func TestOldShardsAreDropped(t *testing.T) {
	h := New(false)
	for i := range 10 {
		h.Free(h.Alloc(kernel.Optimizer, kernel.F32, 4<<20-1000*i))
		h.Alloc(kernel.Parameters, kernel.F32, 16)
	}
	if h.kept() > h.most+spare {
		t.Errorf("%d bytes are kept for a peak use of %d", h.kept(), h.most)
	}
	if h.Trim(); h.kept() != 0 {
		t.Errorf("after Trim %d bytes are kept", h.kept())
	}
}

// Headers are reused, but a stale Buffer is detected no matter how often its header has been reused.
func TestFreedBuffersStayInvalid(t *testing.T) {
	h := New(false)
	var freed []kernel.Buffer
	for range 100 {
		b := h.Alloc(kernel.Other, kernel.F32, 10)
		h.Free(b)
		freed = append(freed, b, b.Slice(2, 3))
	}
	now := h.Alloc(kernel.Other, kernel.F32, 10)
	if freed[0].Mem != now.Mem {
		t.Error("no header was used again")
	}
	for i, b := range freed {
		if h.Owns(b) {
			t.Fatalf("buffer %d of %d counts as allocated", i, len(freed))
		}
	}
	if !h.Owns(now) || !h.Owns(now.Slice(2, 3)) || h.Sync() != nil {
		t.Errorf("the new buffer counts as freed, or %v", h.Sync())
	}
	h.Free(freed[0])
	if !h.Owns(now) || h.Sync() == nil {
		t.Error("a second Free went unnoticed")
	}
}

// After warm-up, taking and giving back memory allocates nothing.
func TestAllocAllocatesNothing(t *testing.T) {
	h := New(false)
	var x [4]byte
	n := testing.AllocsPerRun(100, func() {
		h.Free(h.Alloc(kernel.Other, kernel.F32, 1<<16))
		h.Free(h.Share(kernel.BF16, x[:]))
	})
	if n > 0 {
		t.Errorf("%v allocations per Alloc and Free, want none", n)
	}
}

// TestLimit checks that live memory stays within the limit, and that cached memory doesn't count against it.
func TestLimit(t *testing.T) {
	h := New(false)
	h.Limit = 4000
	first := h.Alloc(kernel.Other, kernel.F32, 600)
	h.Free(first)
	second := h.Alloc(kernel.Other, kernel.F32, 1000)
	if err := h.Sync(); err != nil || h.kept() > 0 {
		t.Errorf("all of the limit in use: %v, %d bytes still cached", err, h.kept())
	}
	h.Free(second)
	h.Alloc(kernel.Other, kernel.F32, 900)
	h.Alloc(kernel.Other, kernel.F32, 101)
	if err := h.Sync(); !errors.Is(err, kernel.ErrMemory) {
		t.Errorf("more than the limit: %v", err)
	}
}
