package arena

import (
	"math/rand/v2"
	"testing"
)

// TestArena checks that spans are in range, aligned and disjoint, and that freeing them all restores the original hole.
func TestArena(t *testing.T) {
	const start, size = 1000, 1 << 20
	a := New(start, size)
	whole := a.holes[0]
	if whole.At%Align != 0 || whole.At < start || whole.At+whole.n > start+size || whole.n < size-2*Align {
		t.Fatalf("the arena is %+v", whole)
	}
	r := rand.New(rand.NewPCG(1, 2))
	var live []Span
	full := 0
	for range 20_000 {
		if len(live) > 0 && r.IntN(2) == 0 {
			i := r.IntN(len(live))
			a.Give(live[i])
			live[i] = live[len(live)-1]
			live = live[:len(live)-1]
			continue
		}
		n := int64(r.IntN(1 << r.IntN(18)))
		s, ok := a.Take(n)
		if !ok {
			full++
			continue
		}
		if s.n < n || s.At%Align != 0 || s.At < whole.At || s.At+s.n > whole.At+whole.n {
			t.Fatalf("take(%d) = %+v", n, s)
		}
		for _, o := range live {
			if s.At < o.At+o.n && o.At < s.At+s.n {
				t.Fatalf("%+v overlaps %+v", s, o)
			}
		}
		live = append(live, s)
	}
	if full == 0 {
		t.Error("the arena was never full: the test is too small")
	}
	for _, s := range live {
		a.Give(s)
	}
	if len(a.holes) != 1 || a.holes[0] != whole || a.used != 0 {
		t.Errorf("after freeing everything: %+v, %d used", a.holes, a.used)
	}
	for _, n := range []int64{-1, whole.n + 1, 1 << 62} {
		if s, ok := a.Take(n); ok {
			t.Errorf("take(%d) = %+v", n, s)
		}
	}
	if _, ok := a.Take(whole.n); !ok {
		t.Error("can't allocate the whole arena at once")
	}
}

// TestArenaTooSmall checks that allocation fails in an arena without room for one aligned span.
func TestArenaTooSmall(t *testing.T) {
	for _, size := range []int64{-5, 0, 63, 64} {
		a := New(1, size)
		if s, ok := a.Take(1); ok {
			t.Errorf("arena of %d bytes: %+v", size, s)
		}
	}
}
