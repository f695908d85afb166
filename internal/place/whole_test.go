package place

import (
	"math/rand/v2"
	"slices"
	"testing"
)

// layers returns groups of three ranges each, with this work, and a mebibyte for each range.
func layers(work ...int64) (list []Range) {
	for g, w := range work {
		for _, part := range []int64{w, 0, 0} {
			list = append(list, Range{Group: g, Size: 10, Tie: ByGroup, Work: part, Bytes: 1 << 20})
		}
	}
	return list
}

func ownersOf(m Map) (list []int) {
	for i := 0; i < len(m.Owner); i += 3 {
		list = append(list, m.Owner[i])
	}
	return list
}

func TestCuts(t *testing.T) {
	peer := func(speed, mebibytes int64) Peer { return Peer{Speed: speed, Weight: mebibytes, Keep: true} }
	even := layers(10, 10, 10, 10, 10, 10)
	for name, c := range map[string]struct {
		ranges []Range
		peers  []Peer
		want   []int
	}{
		"by work":             {layers(30, 10, 10, 10), []Peer{peer(5, 99), peer(5, 99)}, []int{0, 1, 1, 1}},
		"by speed, not room":  {even, []Peer{peer(100, 999), peer(200, 99)}, []int{0, 0, 1, 1, 1, 1}},
		"noise is no speed":   {even, []Peer{peer(85, 99), peer(100, 99)}, []int{0, 0, 0, 1, 1, 1}},
		"room is a cap":       {even, []Peer{peer(100, 99), peer(200, 4)}, []int{0, 0, 0, 0, 0, 1}},
		"too little room":     {even, []Peer{peer(100, 2), peer(200, 1)}, []int{0, 0, 0, 0, 1, 1}},
		"too slow to help":    {even, []Peer{peer(1, 99), peer(100, 99)}, []int{1, 1, 1, 1, 1, 1}},
		"more peers than all": {layers(1, 1), []Peer{peer(0, 99), peer(0, 99), peer(0, 99)}, []int{0, 1}},
	} {
		if got := ownersOf(Start(c.ranges, c.peers, 0)); !slices.Equal(got, c.want) {
			t.Errorf("%s: owners %v, want %v", name, got, c.want)
		}
	}
	m := Start(even, []Peer{peer(0, 99), peer(0, 99), peer(0, 99)}, 1)
	for g, want := range []int{2, 1, 0, 2, 1, 0} {
		if !slices.Equal(m.Backups[3*g], []int{want}) {
			t.Errorf("group %d has the backups %v, want its neighbour %d", g, m.Backups[3*g], want)
		}
	}
}

// Through joins, deaths and unfinished fills, a group has one owner, and is lost only if nobody has all of it.
func TestGroupsStayWhole(t *testing.T) {
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 44))
		work := make([]int64, 1+rng.IntN(12))
		for g := range work {
			work[g] = rng.Int64N(100)
		}
		ranges, backups := layers(work...), rng.IntN(3)
		var peers []Peer
		join := func() {
			peers = append(peers, Peer{Weight: rng.Int64N(50), Speed: rng.Int64N(4), Keep: true,
				Browser: len(peers) > 0 && rng.IntN(3) == 0})
		}
		for range 2 + rng.IntN(4) {
			join()
		}
		have := Start(ranges, peers, backups)
		join()
		want := Want(ranges, peers, backups, have)
		if err := want.Check(len(ranges), len(peers)); err != nil || !slices.IsSorted(want.Owner) ||
			!Want(ranges, peers, backups, want).Equal(want) || want.Redundancy(peers) != backups {
			t.Fatalf("seed %d: %v: %v", seed, want, err)
		}
		for i := range ranges {
			if !slices.ContainsFunc(slices.Collect(want.Holders(i)), func(r int) bool { return !peers[r].Browser }) {
				t.Fatalf("seed %d: only browsers hold range %d", seed, i)
			}
		}
		fills := Missing(have, want)
		have = have.Apply(fills[:rng.IntN(1+len(fills))])
		dead, rank := rng.IntN(len(peers)), make([]int, len(peers))
		for r := range rank {
			rank[r] = r
		}
		rank[dead] = -1
		after, lost := have.Survive(rank, peers, ranges)
		for i := 0; i < len(ranges); i += 3 {
			hasAll := func(r int) bool { return r >= 0 && have.Holds(i, r) && have.Holds(i+1, r) && have.Holds(i+2, r) }
			heir := after.Owner[i]
			if heir != after.Owner[i+1] || heir != after.Owner[i+2] || hasAll(heir) != slices.ContainsFunc(rank, hasAll) ||
				slices.Contains(lost, i+2) == hasAll(heir) {
				t.Fatalf("seed %d: %v became %v without rank %d, and %v are lost", seed, have, after, dead, lost)
			}
		}
	}
}
