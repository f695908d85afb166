package member

import (
	"cmp"
	"slices"

	"shoal/internal/place"
)

// A slow member stands by if the others can do without it (docs/internals/protocol.md, rule 31). It stays in the view
// and follows the log, but it holds nothing, and a step waits for it only if it has work. Decision.Slow names the slow
// members, based on step times. A newcomer is judged by its Offer.Rate instead.

// A newcomer counts as slow if the median daemon's rate is more than slowRate times its own.
const slowRate = 4

// StandsBy reports whether a member is slow, holds nothing and is assigned nothing.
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

// excused reports whether the current attempt may end without a member's Ready.
func (c *Core) excused(id uint64) bool {
	rank := c.st.rank(id)
	return c.st.standsBy(id) && !slices.ContainsFunc(c.st.fills, func(f place.Fill) bool { return f.To == rank })
}

// lags computes Attempt.Lag. It measures from when the other holders were ready, since they wait for all gradients.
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
		if done := slices.Max(others); at[last] > done+(done-c.pace.since)+1 { // +1 because ticks are coarse
			lags[last] = at[last] - done
		}
	}
	return lags
}

// findSlowNewcomers marks the slow members among those that have just entered the view. They get no work until a
// decision gives them some.
func (p *plan) findSlowNewcomers(before []uint64) {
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
	usual := daemons[(len(daemons)-1)/2] // the median, because one member could overstate the maximum
	for r, id := range p.ids {
		if !slices.Contains(before, id) && rates[r] > 0 && rates[r] < usual/slowRate {
			p.slow, p.work[r] = append(p.slow, id), -1
		}
	}
	if slices.Max(p.work) < 0 {
		clear(p.work)
	}
}

// setSlow adopts a decision's list of slow ranks.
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
	p.updateWanted()
}

// slowRanks returns the slow ranks in the order in which they are called on to hold state. Those that already hold some
// come first, so that ranges don't move back and forth. After that, faster ranks come first.
func (p *plan) slowRanks() []int {
	if !p.c.cfg.Standby {
		return nil
	}
	ranks := moves(p.slow, p.ids)
	slices.SortStableFunc(ranks, func(a, b int) int {
		return cmp.Or(trueFirst(p.have.HoldsAny(a), p.have.HoldsAny(b)), trueFirst(p.work[a] > 0, p.work[b] > 0),
			cmp.Compare(p.work[a], p.work[b]))
	})
	return ranks
}

// Rebalance is the reason for a view in which only the owners change.
const Rebalance = "rebalance"

// rebalanced returns the reason for a view that adopts the target placement.
func (p *plan) rebalanced() string {
	var spared []Member
	for _, rank := range p.slowRanks() {
		if p.have.HoldsAny(rank) && !p.want.HoldsAny(rank) {
			m, _ := p.c.st.find(p.ids[rank])
			spared = append(spared, m)
		}
	}
	if len(spared) == 0 {
		return Rebalance
	}
	return p.c.names(spared) + " made steps longer, and will be standing by"
}
