package member

import (
	"math"
	"slices"

	"shoal/internal/place"
)

// If most of a member's connections are carried, each of its bytes also crosses somebody else's line, and it is cut off
// when that peer dies. So it gets a smaller share of the model, and it votes only if others can't
// (docs/internals/protocol.md, rule 35).

// steady is how many ticks a member's paths must stay the same before the others are told. A circuit usually lasts only
// until a direct connection is made.
const steady = 50

// carried is what this member says about its paths.
type carried struct {
	mostly bool
	agreed uint64 // the last tick at which the paths matched mostly
}

// SetCarried records whether most of this member's connections go through other peers. Call it at every tick.
func (c *Core) SetCarried(mostly bool) {
	if mostly == c.carried.mostly || c.tick-c.carried.agreed > steady {
		c.carried = carried{mostly, c.tick}
	}
}

func (c *Core) isCarried(id uint64) bool {
	if p := c.peers[id]; p != nil {
		return p.carried
	}
	return id == c.cfg.ID && c.carried.mostly
}

// carriedAmong returns the mostly carried members among ids.
func (c *Core) carriedAmong(ids []uint64) []uint64 {
	return slices.DeleteFunc(slices.Clone(ids), func(id uint64) bool { return !c.isCarried(id) })
}

// lighten doubles the weights of the members that aren't mostly carried, unless one would lack the room for its share.
func (p *plan) lighten(peers []place.Peer, backups int) []place.Peer {
	carried := p.c.carriedAmong(p.ids)
	if len(carried) == 0 || len(carried) == len(peers) {
		return peers
	}
	lighter := slices.Clone(peers)
	for rank, id := range p.ids {
		if !slices.Contains(carried, id) {
			lighter[rank].Weight = 2 * min(peers[rank].Weight, math.MaxInt64/2)
		}
	}
	if !place.FitsAs(p.c.st.ranges, peers, lighter, backups, p.c.cfg.Room) {
		return peers
	}
	return lighter
}

// followPaths recomputes the target placement if members have become mostly carried, or no longer are.
func (p *plan) followPaths() {
	if now := p.c.carriedAmong(p.ids); !slices.Equal(now, p.c.lead.carried) {
		p.c.lead.carried = now
		p.updateWanted()
	}
}
