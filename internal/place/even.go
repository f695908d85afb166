package place

import "slices"

// evener moves ranges from ranks that have more than their share to ranks that have less.
type evener struct {
	ranges      []Range
	may         []bool  // by rank: takes part
	load, share []int64 // by rank
	items       [][]int // by rank: the ranges that it could give away
	fits        func(i, from, to int) bool
	free        func(i, from, to int) bool // the move costs no transfer
	move        func(i, from, to int)
}

const (
	tolerance = 5  // nothing moves while all loads are within 1/tolerance of their share
	target    = 32 // otherwise ranges move until all loads are within 1/target of their share
)

// off reports whether any load differs from its share by more than 1/part.
func (e *evener) off(part int64) bool {
	for r, may := range e.may {
		if x := e.load[r] - e.share[r]; may && max(x, -x) > e.share[r]/part {
			return true
		}
	}
	return false
}

// run moves ranges while the loads are uneven and some move reduces the sum of squared differences from the shares.
// Running it a second time changes nothing.
func (e *evener) run() {
	if !e.off(tolerance) {
		return
	}
	left := 0 // a bound on the number of moves, far above what any real case needs
	for _, list := range e.items {
		left += 4 * len(list)
	}
	for e.pass(&left) {
	}
}

// pass moves ranges to one receiver after another until none can take more, and reports whether anything moved.
func (e *evener) pass(left *int) bool {
	full, moved := make([]bool, len(e.may)), false
	for *left > 0 && e.off(target) {
		to := e.neediest(full)
		if to < 0 {
			break
		}
		if !e.feed(to) {
			full[to] = true
			continue
		}
		moved = true
		*left--
	}
	return moved
}

func (e *evener) over(r int) int64 { return e.load[r] - e.share[r] }

func (e *evener) neediest(full []bool) int {
	best := -1
	for r, may := range e.may {
		if may && !full[r] && (best < 0 || e.over(r) < e.over(best)) {
			best = r
		}
	}
	return best
}

// feed moves one range to the given rank, taking it from the most overloaded rank that has a suitable one.
func (e *evener) feed(to int) bool {
	var donors []int
	for r, may := range e.may {
		if may && e.over(r) > e.over(to) {
			donors = append(donors, r)
		}
	}
	slices.SortStableFunc(donors, func(a, b int) int { return int(min(max(e.over(b)-e.over(a), -1), 1)) })
	for _, from := range donors {
		if k := e.pick(from, to); k >= 0 {
			i := e.items[from][k]
			e.items[from] = slices.Delete(e.items[from], k, k+1)
			e.items[to] = append(e.items[to], i)
			e.load[from] -= e.ranges[i].size()
			e.load[to] += e.ranges[i].size()
			e.move(i, from, to)
			return true
		}
	}
	return false
}

// pick chooses the range that the donor gives up. It prefers ranges that don't overshoot, then those that need no
// transfer, then the largest. If all overshoot, it picks the smallest that still helps.
func (e *evener) pick(from, to int) int {
	gap := e.over(from) - e.over(to)
	limit := min(e.over(from), -e.over(to))
	best, bestKey := -1, [3]int64{}
	for k, i := range e.items[from] {
		size := e.ranges[i].size()
		if size == 0 || size >= gap || !e.fits(i, from, to) {
			continue
		}
		key := [3]int64{0, 0, -size} // the smallest key wins
		if size > limit {
			key[0], key[2] = 1, size
		}
		if !e.free(i, from, to) {
			key[1] = 1
		}
		if best < 0 || slices.Compare(key[:], bestKey[:]) < 0 {
			best, bestKey = k, key
		}
	}
	return best
}
