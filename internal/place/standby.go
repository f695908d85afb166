package place

import "slices"

// Room reports whether a peer of this weight has the memory to hold this many elements.
type Room func(weight, elements int64) bool

// StandBy returns the peers with Standby set on as many of the slow ranks as possible. If some slow ranks must hold
// ranges, they are chosen in the order listed.
//
// First, slow daemons are chosen until there are enough daemons to hold all copies of a range. Browsers don't count
// here, because a run ends when its last daemon is gone, no matter what the browsers hold. Then slow peers of either
// kind are chosen until every peer has room for its share.
func StandBy(ranges []Range, peers []Peer, backups int, slow []int, room Room) []Peer {
	if len(slow) == 0 {
		return peers
	}
	usual := Start(ranges, peers, backups).Held(ranges, len(peers))
	peers = slices.Clone(peers)
	daemons := 0
	for r := range peers {
		p := &peers[r]
		if p.Standby = slices.Contains(slow, r); p.Keep && !p.Standby && !p.Browser {
			daemons++
		}
	}
	for _, r := range slow {
		if p := &peers[r]; p.Keep && !p.Browser && (backups == All || daemons <= backups) {
			p.Standby = false
			daemons++
		}
	}
	for _, r := range slow {
		if peers[r].Standby && Fits(ranges, peers, backups, usual, room) {
			break
		}
		peers[r].Standby = false
	}
	return peers
}

// Fits reports whether every peer has room for its share. A share of at most usual[rank] always fits.
func Fits(ranges []Range, peers []Peer, backups int, usual []int64, room Room) bool {
	return fits(ranges, peers, peers, backups, usual, room)
}

// FitsAs reports whether every peer has room for the share that it gets if the weights are those of reweighted.
func FitsAs(ranges []Range, peers, reweighted []Peer, backups int, room Room) bool {
	return fits(ranges, peers, reweighted, backups, Start(ranges, peers, backups).Held(ranges, len(peers)), room)
}

func fits(ranges []Range, peers, placed []Peer, backups int, usual []int64, room Room) bool {
	for r, n := range Start(ranges, placed, backups).Held(ranges, len(peers)) {
		if n > usual[r] && !room(peers[r].Weight, n+n/tolerance) { // a load may exceed its share by this much
			return false
		}
	}
	return true
}

// Held returns the number of elements that each rank holds, as owner or backup.
func (m Map) Held(ranges []Range, peers int) []int64 {
	held := make([]int64, peers)
	for i := range m.Owner {
		for r := range m.Holders(i) {
			held[r] += ranges[i].size()
		}
	}
	return held
}

// HoldsAny reports whether rank is a holder of some range.
func (m Map) HoldsAny(rank int) bool {
	for i := range m.Owner {
		if m.Holds(i, rank) {
			return true
		}
	}
	return false
}
