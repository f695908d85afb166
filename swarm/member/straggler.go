package member

import (
	"cmp"
	"slices"
)

const (
	firstBudget = 4 << 20 // initial bytes of fills per attempt
	maxBudget   = 1 << 40
	recentSteps = 8 // committed attempts that the deadline is based on
	maxShift    = 6 // doublings of the deadline
)

// pace tracks how long attempts take, in this member's ticks.
type pace struct {
	since   uint64   // when the current attempt began
	untimed uint64   // when a member last made progress on work outside the steps; see SetUntimed
	recent  []uint64 // durations of the last committed attempts, newest last
	plain   uint64   // smoothed duration of an attempt without fills, in 1/16 ticks; 0: unknown
	budget  int64    // bytes of fills in an attempt
}

func newPace() pace { return pace{budget: firstBudget} }

// measure records the end of the current attempt.
func (c *Core) measure(kind EntryKind, filled bool) {
	took := c.tick - c.pace.since
	c.pace.since = c.tick
	if kind == EntryCommit {
		c.pace.committed(took, filled)
	}
}

// committed records an attempt's duration and adjusts the fill budget. The budget doubles if fills added less than 10%
// to the time, and halves if they added more than 20%. Ticks are coarse, so a difference of one is ignored.
func (p *pace) committed(took uint64, filled bool) {
	p.recent = append(p.recent, took)
	p.recent = p.recent[max(0, len(p.recent)-recentSteps):]
	const tick = 16
	took *= tick
	switch {
	case !filled && p.plain == 0:
		p.plain = max(took, 1)
	case !filled:
		p.plain = max((3*p.plain+took)/4, 1)
	case p.plain == 0:
	case 10*took < 11*p.plain+10*tick:
		p.budget = min(2*p.budget, maxBudget)
	case 10*took > 12*p.plain+10*tick:
		p.budget = max(p.budget/2, 1)
	}
}

// deadline returns how long an attempt may take. There is no deadline until a step has been committed. It doubles with
// each failed attempt of a step (docs/protocol.md, rule 15).
func deadline(least uint64, recent []uint64, tries int) (ticks uint64, ok bool) {
	if len(recent) == 0 {
		return 0, false
	}
	return max(least, 3*slices.Max(recent)) << min(tries, maxShift), true
}

// overdue ends an attempt that has missed its deadline. The first time, the stragglers get no work in the next attempt.
// If the same step misses another deadline, the worst straggler is removed. A new leader first waits to hear from
// everybody.
//
// The clock restarts whenever a member makes progress on work outside the steps. A member that hangs in such work
// becomes late after the others have finished it.
func (c *Core) overdue() bool {
	limit, ok := deadline(c.limit(c.cfg.Timing.Deadline), c.pace.recent, c.st.Tries)
	fresh := c.tick-c.lead.since < c.limit(c.cfg.Timing.Suspect)
	if !ok || fresh || c.busy() || c.tick-max(c.pace.since, c.pace.untimed) < limit || len(c.lostInView()) > 0 {
		return false
	}
	late := c.late()
	if len(late) == 0 {
		return false
	}
	return c.st.Lates > 0 && !c.lacksData(late[0]) && c.expel(late[0]) || c.passOver(late)
}

// lacksData reports whether a rank is waiting for its samples. Removing it wouldn't help: others may lack them too.
func (c *Core) lacksData(rank int) bool {
	w := c.waits
	if p := c.peers[c.st.ViewIDs[rank]]; p != nil {
		w = p.waits
	}
	return w.fence == c.st.Fence && w.phase == "data"
}

// late returns the ranks that are delaying the current attempt, worst first. On a tie, non-voters come first, then
// higher ranks.
func (c *Core) late() []int {
	n := len(c.st.ViewIDs)
	ready, waits := make([]bool, n), make([][]int, n)
	for r, id := range c.st.ViewIDs {
		w := c.waits
		if p := c.peers[id]; p != nil {
			w = p.waits
		}
		ready[r] = c.done(id, w)
		for _, other := range w.ids {
			if rank := c.st.rank(other); rank >= 0 && rank != r && w.fence == c.st.Fence {
				waits[r] = append(waits[r], rank)
			}
		}
	}
	late, blocks := culprits(ready, waits)
	slices.SortFunc(late, func(a, b int) int {
		return cmp.Or(
			trueFirst(c.st.Work[a] < 0, c.st.Work[b] < 0), // was late before
			cmp.Compare(blocks[b], blocks[a]),
			trueFirst(!c.votes(c.st.ViewIDs[a]), !c.votes(c.st.ViewIDs[b])),
			cmp.Compare(b, a))
	})
	return late
}

// trueFirst is a comparison that sorts true before false.
func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// culprits returns the ranks that hold the others up: they aren't ready, and they wait for nobody or only for each
// other. blocks counts, for each rank, the members that wait for it. If everybody is working and nobody waits, there is
// no culprit, however long it takes. Waiting for a ready member is no excuse: that member has sent its data, so the
// receiver is just as likely to be at fault.
func culprits(ready []bool, waits [][]int) (late, blocks []int) {
	n := len(ready)
	blocks = make([]int, n)
	reach := make([][]bool, n)
	for r := range n {
		reach[r] = make([]bool, n)
		for next := []int{r}; len(next) > 0 && !ready[r]; {
			at := next[0]
			next = next[1:]
			for _, o := range waits[at] {
				if !ready[o] && !reach[r][o] {
					reach[r][o] = true
					next = append(next, o)
				}
			}
		}
	}
	for r := range n {
		for o := range n {
			if o != r && (ready[o] || reach[o][r]) {
				blocks[r]++
			}
		}
	}
	for r := range n {
		fault := !ready[r] && blocks[r] > 0
		for o := range n {
			fault = fault && (!reach[r][o] || reach[o][r])
		}
		if fault {
			late = append(late, r)
		}
	}
	return late, blocks
}

// passOver proposes another attempt in which the late ranks get no work. If that would leave nobody to compute, the
// last of them keeps its work.
func (c *Core) passOver(late []int) bool {
	p := c.planned(false)
	p.work = slices.Clone(p.work)
	for _, r := range late {
		was := p.work[r]
		if was >= 0 {
			p.work[r] = -max(was, 1)
		}
		if slices.Max(p.work) < 0 {
			p.work[r] = max(was, 0)
		}
	}
	return c.proposeNext(p.record(recordLate))
}

// expel proposes a view without a straggler, if the quorum and every range survive that. If the straggler is the
// leader, it hands over to another voter, which then judges for itself.
func (c *Core) expel(rank int) bool {
	id := c.st.ViewIDs[rank]
	if id == c.cfg.ID {
		return c.abdicate()
	}
	m, _ := c.st.find(id)
	p := c.planned(false)
	if !c.expendable(id) || !p.without([]Member{m}) {
		return false
	}
	p.reason = c.st.name(id) + " held the others up"
	p.fill()
	return c.proposeNext(p.record(recordView))
}
