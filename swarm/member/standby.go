package member

import (
	"cmp"
	"slices"

	"shoal/internal/place"
)

// A member that is slow stands by, if the others can do without it: it stays in the view and follows the log, but holds
// nothing, and no step waits for it unless it has work. Decisions say who is slow, by the times of steps. A newcomer is
// judged by the rate that it has measured itself.

// slowRate is how many times slower than the usual daemon a newcomer must move bytes to be taken for slow.
const slowRate = 4

// StandsBy says whether a member holds nothing, and is to hold nothing, since it is slow.
func (c *Core) StandsBy(id uint64) bool { return c.st.standsBy(id) }

func (s *state) standsBy(id uint64) bool {
	rank := s.rank(id)
	return rank >= 0 && slices.Contains(s.Slow, id) && !s.have.HoldsAny(rank) && !s.want.HoldsAny(rank)
}

func (s *state) slowRanks() []bool {
	slow := make([]bool, len(s.ViewIDs))
	for r, id := range s.ViewIDs {
		slow[r] = slices.Contains(s.Slow, id)
	}
	return slow
}

// excused says whether the current attempt may end without a member's Ready.
func (c *Core) excused(id uint64) bool {
	rank := c.st.rank(id)
	return c.st.standsBy(id) && !slices.ContainsFunc(c.st.fills, func(f place.Fill) bool { return f.To == rank })
}

// lags is Attempt.Lag. It goes by when the other holders were ready, since they wait for everybody's gradient.
func (c *Core) lags() []uint64 {
	at := make([]uint64, len(c.st.ViewIDs))
	for r, id := range c.st.ViewIDs {
		if at[r] = c.own.since; c.peers[id] != nil {
			at[r] = c.peers[id].readyAt
		}
	}
	last, others := slices.Index(at, slices.Max(at)), []uint64{}
	for r := range at {
		if r != last && c.st.have.HoldsAny(r) {
			others = append(others, max(at[r], c.pace.since))
		}
	}
	lags := make([]uint64, len(at))
	if len(others) > 0 {
		if done := slices.Max(others); at[last] > done+(done-c.pace.since)+1 { // ticks are coarse: one is nothing
			lags[last] = at[last] - done
		}
	}
	return lags
}

// sizeUp finds the slow ones among those who were not in the view before. They get no work until a decision says so.
func (p *plan) sizeUp(before []uint64) {
	p.slow = slices.DeleteFunc(slices.Clone(p.slow), func(id uint64) bool { return !slices.Contains(p.ids, id) })
	if !p.c.cfg.Standby {
		return
	}
	var rates, daemons []int64
	for _, id := range p.ids {
		m, _ := p.c.st.find(id)
		if rates = append(rates, m.Offer.Rate); m.Offer.Kind == "daemon" {
			daemons = append(daemons, m.Offer.Rate)
		}
	}
	if len(daemons) == 0 {
		return
	}
	slices.Sort(daemons)
	usual := daemons[(len(daemons)-1)/2] // not the best, which is one member's word
	for r, id := range p.ids {
		if !slices.Contains(before, id) && rates[r] > 0 && rates[r] < usual/slowRate {
			p.slow, p.work[r] = append(p.slow, id), -1
		}
	}
	if slices.Max(p.work) < 0 {
		clear(p.work)
	}
}

// setSlow takes over who is slow by a decision.
func (p *plan) setSlow(slow []bool) {
	if len(slow) != len(p.ids) || slices.Equal(slow, p.c.st.slowRanks()) {
		return
	}
	p.slow = nil
	for r, id := range p.ids {
		if slow[r] {
			p.slow = append(p.slow, id)
		}
	}
	p.rethink()
}

// slowRanks are those of the slow members, in the order in which they are called on: who holds something already, so
// that nothing moves to and fro; then the quicker one.
func (p *plan) slowRanks() []int {
	if !p.c.cfg.Standby {
		return nil
	}
	ranks := moves(p.slow, p.ids)
	slices.SortStableFunc(ranks, func(a, b int) int {
		return cmp.Or(ahead(p.have.HoldsAny(a), p.have.HoldsAny(b)), ahead(p.work[a] > 0, p.work[b] > 0),
			cmp.Compare(p.work[a], p.work[b]))
	})
	return ranks
}

// rebalanced says why a view begins in which things are where they are wanted.
func (p *plan) rebalanced() string {
	var spared []Member
	for _, rank := range p.slowRanks() {
		if p.have.HoldsAny(rank) && !p.want.HoldsAny(rank) {
			m, _ := p.c.st.find(p.ids[rank])
			spared = append(spared, m)
		}
	}
	if len(spared) == 0 {
		return "rebalance"
	}
	return p.c.names(spared) + " made steps longer, and will be standing by"
}
