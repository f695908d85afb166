package arena

import (
	"slices"
	"sort"
)

// Arena is a first-fit allocator for a range of addresses. It merges adjacent free spans (holes). A training step frees
// everything that it allocates, so fragmentation does not build up.
type Arena struct {
	holes []Span // ascending, none touches the next
	size  int64  // total bytes
	used  int64
}

// Span is n bytes starting at address At; both are multiples of Align.
type Span struct{ At, n int64 }

// Align is the size of a cache line, so that no two buffers share a line.
const Align = 64

// New returns an arena that covers size bytes from address start, trimmed at both ends to multiples of Align.
func New(start, size int64) Arena {
	at := RoundUp(start)
	size = (start + size - at) / Align * Align
	if size <= 0 {
		return Arena{}
	}
	return Arena{holes: []Span{{at, size}}, size: size}
}

// RoundUp returns the next multiple of Align.
func RoundUp(n int64) int64 { return (n + Align - 1) / Align * Align }

// Size returns the number of bytes in the arena.
func (a *Arena) Size() int64 { return a.size }

// Used returns the number of bytes that are taken.
func (a *Arena) Used() int64 { return a.used }

// Holes returns the number of separate free spans.
func (a *Arena) Holes() int { return len(a.holes) }

// Take allocates n bytes and reports whether it could. Even n = 0 gets its own address.
func (a *Arena) Take(n int64) (Span, bool) {
	if n < 0 || n > a.size-a.used {
		return Span{}, false
	}
	n = max(RoundUp(n), Align)
	for i, h := range a.holes {
		if h.n < n {
			continue
		}
		if h.n == n {
			a.holes = slices.Delete(a.holes, i, i+1)
		} else {
			a.holes[i] = Span{h.At + n, h.n - n}
		}
		a.used += n
		return Span{h.At, n}, true
	}
	return Span{}, false
}

// Give frees a span from Take.
func (a *Arena) Give(s Span) {
	a.used -= s.n
	i := sort.Search(len(a.holes), func(i int) bool { return a.holes[i].At > s.At })
	before := i > 0 && a.holes[i-1].At+a.holes[i-1].n == s.At
	after := i < len(a.holes) && s.At+s.n == a.holes[i].At
	switch {
	case before && after:
		a.holes[i-1].n += s.n + a.holes[i].n
		a.holes = slices.Delete(a.holes, i, i+1)
	case before:
		a.holes[i-1].n += s.n
	case after:
		a.holes[i] = Span{s.At, s.n + a.holes[i].n}
	default:
		a.holes = slices.Insert(a.holes, i, s)
	}
}
