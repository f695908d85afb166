package fsdp

// The root unit can be many times as large as a block, so it travels in slices, one collective each. A slice has the
// same fraction of every owner's part, which keeps all links busy. Other units travel whole, ahead of their use.

const maxSlices = 64

// leastSlice is the number of elements below which cutting a unit saves too little. It is a variable for tests.
var leastSlice = 1 << 20

// slices returns the number of slices in which a unit travels.
func (l *Layout) slices(unit int) int {
	if unit != 0 {
		return 1
	}
	return min(max(1, (l.Units[0].Len+leastSlice-1)/leastSlice), maxSlices)
}

// slice is number i of a unit's slices.
type slice struct{ unit, i, of int }

func (l *Layout) slice(unit, i int) slice { return slice{unit, i, l.slices(unit)} }

func (s slice) last() bool { return s.i == s.of-1 }

// in returns the elements of an owner's part of n that belong to the slice. Nearly all slices have the same size, so
// that their buffers can be reused.
func (s slice) in(n int) run {
	each := (n + s.of - 1) / s.of
	lo := min(s.i*each, n)
	return run{lo, min(each, n-lo)}
}

// each calls f for each piece of the slice in a part of n elements, which begins with these runs. off is the piece's
// offset in the unit, and at its offset in the slice's share of the part.
func (s slice) each(runs []run, n int, f func(off, n, at int)) {
	share, start := s.in(n), 0
	for _, r := range runs {
		if lo, hi := max(start, share.off), min(start+r.n, share.off+share.n); lo < hi {
			f(r.off+lo-start, hi-lo, lo-share.off)
		}
		start += r.n
	}
}

// tag names the slice's gradient in Collectives.Give. The first slice has the unit's number.
func (s slice) tag(units int) uint32 {
	if s.i == 0 {
		return uint32(s.unit)
	}
	return uint32(units + s.i - 1)
}

// tagged is the inverse of slice.tag. The unit of an unknown tag doesn't exist.
func (l *Layout) tagged(tag int) slice {
	if i := tag - len(l.Units) + 1; i >= 1 && i < l.slices(0) {
		return l.slice(0, i)
	}
	return l.slice(tag, 0)
}

// window limits the transfers that are under way, unless they are small enough for Config.Ahead.
type window struct {
	ahead   int // units prefetched while one is computed
	giving  int // gathered units whose local shard may still be in flight
	sending int // units whose gradients may be on their way before the backward pass waits
}

// largeUnit is the number of elements from which a unit takes so long to send that one more in flight gains nothing.
const largeUnit = 16 << 20

func (l *Layout) window() window {
	for _, u := range l.Units[1:] {
		if u.Len >= largeUnit {
			return window{minAhead - 1, maxGiving - 1, maxSending - 1}
		}
	}
	return window{minAhead, maxGiving, maxSending}
}
