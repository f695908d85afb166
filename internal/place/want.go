package place

import (
	"math/bits"
	"slices"
)

// dealer makes one map.
type dealer struct {
	ranges  []Range
	peers   []Peer
	stays   []bool // by rank: may hold something
	owns    []bool // by rank: may own something
	daemons bool   // at least one daemon stays
	backups int    // per range
	total   int64  // elements
	m       Map
}

// Start returns a run's first map. Every peer owns one contiguous stretch of each group. Errors from rounding to whole
// ranges are made up in the following groups. The backups of each peer's ranges are spread over all other peers, by
// weight.
func Start(ranges []Range, peers []Peer, backups int) Map {
	d := newDealer(ranges, peers, backups)
	if len(peers) > 0 && TieOf(ranges) != Loose {
		return d.tied()
	}
	if len(peers) > 0 {
		d.cut()
		d.improve(Map{})
	}
	return d.m
}

// Want returns the target map, given the current one. Owners stay if each is within a fifth of its share by weight.
// Otherwise as few ranges as possible change hands, starting with those that the new owner already holds. Existing
// holders stay as backups, and missing backups go to the least loaded peers. Want is stable: given a result of Want or
// Start, it returns the same map.
func Want(ranges []Range, peers []Peer, backups int, have Map) Map {
	d := newDealer(ranges, peers, backups)
	if len(peers) > 0 && TieOf(ranges) != Loose {
		return d.tied()
	}
	d.m = have.Clone()
	for i, owner := range have.Owner {
		if owner < 0 { // a lost range can't be placed
			d.total -= ranges[i].size()
		}
	}
	if len(peers) > 0 {
		d.improve(have)
	}
	return d.m
}

func newDealer(ranges []Range, peers []Peer, backups int) *dealer {
	d := &dealer{ranges: ranges, peers: peers, stays: make([]bool, len(peers)), owns: make([]bool, len(peers))}
	d.m = Map{Owner: slices.Repeat([]int{-1}, len(ranges)), Backups: make([][]int, len(ranges))}
	for _, r := range ranges {
		d.total += r.size()
	}
	staying := 0
	for r, p := range peers {
		if d.stays[r] = p.Keep && !p.Standby; d.stays[r] {
			staying++
			d.daemons = d.daemons || !p.Browser
		}
	}
	if staying == 0 { // somebody has to hold the ranges
		staying = len(peers)
		for r, p := range peers {
			d.stays[r] = true
			d.daemons = d.daemons || !p.Browser
		}
	}
	d.backups = staying - 1
	if backups != All {
		d.backups = min(max(backups, 0), d.backups)
	}
	for r, p := range peers {
		d.owns[r] = d.stays[r] && !(p.Browser && d.daemons && d.backups == 0)
	}
	return d
}

// shares divides n by weight among the ranks r for which may[r] is set, or equally if all their weights are 0.
func (d *dealer) shares(n int64, may []bool) []int64 {
	weight := d.weights(may)
	var total, before, given int64
	for _, w := range weight {
		total += w
	}
	share := make([]int64, len(weight))
	for r, w := range weight {
		before += w
		up := scale(n, before, total)
		share[r], given = up-given, up
	}
	return share
}

// weights returns the weight of each eligible rank (may[r] is set), and 0 for the rest. If all eligible ranks have
// weight 0, each gets 1.
func (d *dealer) weights(may []bool) []int64 {
	weight := make([]int64, len(d.peers))
	some := false
	for r, p := range d.peers {
		if may[r] {
			weight[r] = p.weight()
			some = some || weight[r] > 0
		}
	}
	for r := range weight {
		if !some && may[r] {
			weight[r] = 1
		}
	}
	return weight
}

// scale returns n*a/b, rounded down, without overflow for a <= b.
func scale(n, a, b int64) int64 {
	if b == 0 {
		return 0
	}
	hi, lo := bits.Mul64(uint64(n), uint64(a))
	q, _ := bits.Div64(hi, lo, uint64(b))
	return int64(q)
}

// cut assigns the first owners, group by group.
func (d *dealer) cut() {
	weight := d.weights(d.owns)
	var total, sum int64
	for _, w := range weight {
		total += w
	}
	given := make([]int64, len(weight)) // given[r]: elements before the end of rank r's stretch, in the groups so far
	for lo := 0; lo < len(d.ranges); {
		hi := lo
		for hi < len(d.ranges) && d.ranges[hi].Group == d.ranges[lo].Group {
			sum += d.ranges[hi].size()
			hi++
		}
		d.cutGroup(lo, hi, weight, total, sum, given)
		lo = hi
	}
}

func (d *dealer) cutGroup(lo, hi int, weight []int64, total, sum int64, given []int64) {
	at, passed, before := lo, int64(0), int64(0)
	for r, w := range weight {
		before += w
		due := scale(sum, before, total) - given[r]
		for w > 0 && at < hi && (2*passed+d.ranges[at].size() <= 2*due || before == total) {
			d.m.Owner[at] = r
			passed += d.ranges[at].size()
			at++
		}
		given[r] += passed
	}
}

// improve turns d.m into the target map. Its argument is the current map, which shows where the data already is.
func (d *dealer) improve(have Map) {
	d.evict()
	d.evenOwners(have)
	d.chooseBackups(have)
	d.evenBackups(have)
}

// loads returns the number of elements that each rank owns.
func (d *dealer) loads() []int64 {
	load := make([]int64, len(d.peers))
	for i, owner := range d.m.Owner {
		if owner >= 0 {
			load[owner] += d.ranges[i].size()
		}
	}
	return load
}

// evict reassigns the ranges of ranks that may not own any. It prefers existing holders, then the rank that is furthest
// below its share.
func (d *dealer) evict() {
	load, share := d.loads(), d.shares(d.total, d.owns)
	for i, owner := range d.m.Owner {
		if owner < 0 || d.owns[owner] {
			continue
		}
		best := -1
		for r := range d.peers {
			if d.owns[r] && (best < 0 || d.prefer(i, r, best, load, share)) {
				best = r
			}
		}
		d.m.give(i, best)
		load[owner] -= d.ranges[i].size()
		load[best] += d.ranges[i].size()
	}
}

// prefer reports whether rank a is a better owner for range i than rank b.
func (d *dealer) prefer(i, a, b int, load, share []int64) bool {
	if x, y := d.m.Holds(i, a), d.m.Holds(i, b); x != y {
		return x
	}
	return load[a]-share[a] < load[b]-share[b]
}

func (d *dealer) evenOwners(have Map) {
	owned := make([][]int, len(d.peers))
	for i, owner := range d.m.Owner {
		if owner >= 0 {
			owned[owner] = append(owned[owner], i)
		}
	}
	e := evener{ranges: d.ranges, may: d.owns, load: d.loads(), share: d.shares(d.total, d.owns), items: owned,
		fits: func(int, int, int) bool { return true },
		free: func(i, _, to int) bool { return len(have.Owner) > 0 && have.Holds(i, to) },
		move: func(i, _, to int) { d.m.give(i, to) }}
	e.run()
}
