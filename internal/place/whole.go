package place

import (
	"cmp"
	"slices"
	"sort"
)

// Tie says which ranges must have the same owner. All ranges of a model have the same Tie.
type Tie uint8

const (
	Loose   Tie = iota // none
	ByGroup            // those of a group, and each peer owns consecutive groups: a split by layers
	ByModel            // all: one peer is the centre
)

// TieOf returns the Tie of a model's ranges.
func TieOf(ranges []Range) Tie {
	if len(ranges) == 0 {
		return Loose
	}
	return ranges[0].Tie
}

// A group is the ranges [first, end), with the sums of their costs.
type group struct {
	first, end  int
	work, bytes int64
}

func groupsOf(ranges []Range) (list []group) {
	for i, r := range ranges {
		if i == 0 || r.Group != ranges[i-1].Group {
			list = append(list, group{first: i})
		}
		g := &list[len(list)-1]
		g.end, g.work, g.bytes = i+1, g.work+min(max(r.Work, 0), maxSize), g.bytes+min(max(r.Bytes, 0), maxSize)
	}
	return list
}

const (
	fullSpeed = 1 << 10 // of the fastest peer

	// usualFill is the bytes of ranges for each unit of a peer's weight, a mebibyte. The rest is for activations.
	usualFill = 3 << 18
)

// speeds returns each rank's speed, from 1 to fullSpeed. A measurement that is nearly the fastest counts as that, so
// that equal machines get equal parts.
func (d *dealer) speeds() []int64 {
	fastest := int64(0)
	for r, p := range d.peers {
		if d.owns[r] {
			fastest = max(fastest, p.Speed)
		}
	}
	list := make([]int64, len(d.peers))
	for r, p := range d.peers {
		if list[r] = fullSpeed; p.Speed > 0 && p.Speed < fastest-fastest/5 {
			list[r] = max(1, scale(fullSpeed, p.Speed, fastest))
		}
	}
	return list
}

// tied makes the map for ranges that are not Loose. It depends on the peers alone, so it changes only when they do.
func (d *dealer) tied() Map {
	groups := groupsOf(d.ranges)
	owners, fill := d.cutGroups(groups)
	held := make([]int64, len(d.peers))
	for g, r := range owners {
		held[r] += groups[g].bytes
	}
	for g, owner := range owners {
		backups := d.backupsOf(g, owners, func(r int) bool { return d.within(r, held[r]+groups[g].bytes, fill) })
		for _, r := range backups {
			held[r] += groups[g].bytes
		}
		for i := groups[g].first; i < groups[g].end; i++ {
			d.m.Owner[i], d.m.Backups[i] = owner, slices.Clone(backups)
		}
	}
	return d.m
}

// within reports whether a rank can hold these bytes, at fill bytes for each unit of its weight.
func (d *dealer) within(rank int, bytes, fill int64) bool {
	return perWeight(bytes, max(1, d.peers[rank].weight()), fill, 1) <= 0
}

// cutGroups returns each group's owner. Peers get consecutive groups in the order of their ranks, so that the slowest
// has as little to do as possible. Memory is only a cap: usualFill, or the least fill with which the model fits.
func (d *dealer) cutGroups(groups []group) (owners []int, fill int64) {
	if TieOf(d.ranges) == ByModel {
		centre := slices.Index(d.owns, true)
		for r, p := range slices.Backward(d.peers) {
			if d.owns[r] && !p.Browser {
				centre = r
			}
		}
		return slices.Repeat([]int{centre}, len(groups)), usualFill
	}
	const endless = 1 << 62
	speeds := d.speeds()
	// Whoever takes as much as it can leaves the least to the others.
	try := func(time, fill int64) (owners []int) {
		for r := range d.peers {
			for work, bytes := int64(0), int64(0); d.owns[r] && len(owners) < len(groups); owners = append(owners, r) {
				g := groups[len(owners)]
				work, bytes = work+g.work, bytes+g.bytes
				// It will back up about as much as it owns, for each copy.
				if perWeight(work, speeds[r], time, fullSpeed) > 0 || !d.within(r, bytes, fill/int64(1+d.backups)) {
					break
				}
			}
		}
		return owners
	}
	least := func(cut func(limit int64) []int) int64 {
		return int64(sort.Search(endless, func(limit int) bool { return len(cut(int64(limit))) == len(groups) }))
	}
	fill = max(usualFill, least(func(fill int64) []int { return try(endless, fill) }))
	owners = try(least(func(time int64) []int { return try(time, fill) }), fill)
	for len(owners) < len(groups) { // the costs are absurd
		owners = append(owners, slices.Index(d.owns, true))
	}
	return owners, fill
}

// backupsOf returns the backups of group g. Those with room come first, then those that own nothing, then the peers
// next to that end of the owner's groups. So a dead peer's work is divided between its neighbours.
func (d *dealer) backupsOf(g int, owners []int, hasRoom func(rank int) bool) []int {
	owner, n := owners[g], len(d.peers)
	first := slices.Index(owners, owner)
	early := owners[min(len(owners)-1, 2*g-first+1)] == owner && 2*g-first+1 < len(owners)
	distance := func(r int) int {
		if early {
			return (owner - r + n) % n
		}
		return (r - owner + n) % n
	}
	var others []int
	for r := range d.peers {
		if d.stays[r] && r != owner {
			others = append(others, r)
		}
	}
	slices.SortFunc(others, func(a, b int) int {
		return cmp.Or(trueFirst(hasRoom(a), hasRoom(b)),
			trueFirst(!slices.Contains(owners, a), !slices.Contains(owners, b)), distance(a)-distance(b))
	})
	daemon := slices.IndexFunc(others, func(r int) bool { return !d.peers[r].Browser })
	if d.peers[owner].Browser && daemon >= d.backups && d.backups > 0 {
		others[d.backups-1] = others[daemon]
	}
	return slices.Sorted(slices.Values(others[:d.backups]))
}

func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// inheritGroups gives each group without an owner to a backup that has all of it (docs/internals/protocol.md, rule 57).
// It returns the ranges of the groups that have none. load is the elements that each rank owns.
func (m *Map) inheritGroups(ranges []Range, peers []Peer, load []int64) (lost []int) {
	for _, g := range groupsOf(ranges) {
		if m.Owner[g.first] >= 0 {
			continue
		}
		whole := slices.Clone(m.Backups[g.first])
		for i := g.first; i < g.end; i++ {
			whole = slices.DeleteFunc(whole, func(r int) bool { return !m.Holds(i, r) })
		}
		slices.SortStableFunc(whole, func(a, b int) int { return heirs(peers, load, a, b) })
		for i := g.first; i < g.end; i++ {
			if len(whole) == 0 {
				lost, m.Backups[i] = append(lost, i), nil
				continue
			}
			m.give(i, whole[0])
			load[whole[0]] += ranges[i].size()
		}
	}
	return lost
}
