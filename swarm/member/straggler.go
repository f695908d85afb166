package member

import (
	"cmp"
	"slices"

	"shoal/internal/place"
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

	load     int64                // the largest load of a member in the current attempt; see Config.Loads
	loads    []int64              // the same for each of recent
	progress map[uint64]*progress // by id of a member in the view
}

// progress tracks whether a member's stages advance.
type progress struct {
	phase string // with unit: where it was last seen
	unit  int
	held  uint64 // ticks for which it has held the others up since it got there
	load  int64  // its load in the current attempt
	most  int64  // its largest load since it got there: a stage may outlast its attempt
}

func newPace() pace { return pace{budget: firstBudget} }

// measure records the end of the current attempt.
func (c *Core) measure(kind EntryKind, filled bool) {
	took := c.tick - c.pace.since
	c.pace.since = c.tick
	if kind == EntryCommit {
		c.pace.committed(took, filled)
		for _, p := range c.pace.progress { // heartbeats may miss the stages of a short step
			p.held = 0
		}
	}
}

// committed records an attempt's duration and adjusts the fill budget. The budget doubles if fills added less than 10%
// to the time, and halves if they added more than 20%. Ticks are coarse, so a difference of one is ignored.
func (p *pace) committed(took uint64, filled bool) {
	p.recent = append(p.recent, took)
	p.loads = append(p.loads, p.load)
	old := max(0, len(p.recent)-recentSteps)
	p.recent, p.loads = p.recent[old:], p.loads[old:]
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

// weighAttempt notes the members' loads in the attempt that has just begun.
func (c *Core) weighAttempt() {
	var loads []int64
	if c.cfg.Loads != nil && c.st.started() && !c.st.ended() {
		loads = c.cfg.Loads(c.st.Run, c.st.Payload, c.st.Work)
	}
	before := c.pace.progress
	c.pace.load, c.pace.progress = 0, map[uint64]*progress{}
	for r, id := range c.st.ViewIDs {
		p := cmp.Or(before[id], &progress{})
		if p.load = 0; r < len(loads) {
			p.load = loads[r]
		}
		c.pace.load, p.most, c.pace.progress[id] = max(c.pace.load, p.load), max(p.most, p.load), p
	}
}

// watchProgress runs once per tick, on every member, so that a new leader already knows who hangs.
func (c *Core) watchProgress() {
	for _, rank := range c.late() {
		c.pace.progress[c.st.ViewIDs[rank]].held++
	}
	for id, p := range c.pace.progress {
		w := c.waitsOf(id)
		moved := w.fence == c.st.Fence && w.phase != "" && (w.phase != p.phase || w.unit != p.unit)
		if moved {
			p.phase, p.unit, p.most = w.phase, w.unit, p.load
		}
		if moved || c.Untimed() {
			p.held = 0
		}
	}
}

// deadline returns how long an attempt with the given load may take at first (docs/internals/protocol.md, rule 15).
// p.recent must not be empty. A small load doesn't shorten it, because a part of each step's time doesn't depend on the
// load.
func (p *pace) deadline(least uint64, load int64) uint64 {
	const longest = 1 << 40 // leaves room for the doublings
	ticks := 3 * slices.Max(p.recent)
	if usual := slices.Max(p.loads); usual > 0 && load > usual {
		ticks = uint64(min(float64(max(ticks, 3))*float64(load)/float64(usual), longest))
	}
	return max(least, ticks)
}

// overdue ends an attempt that has missed its deadline: the stragglers get no work in the next attempt. If the same
// step misses another deadline, the worst straggler that hangs is removed. One that hangs gains no time from the
// others' loads. There is no deadline until a step has been committed. A new leader first waits to hear from everybody.
//
// The clock restarts whenever a member makes progress on work outside the steps. A member that hangs in such work
// becomes late after the others have finished it.
func (c *Core) overdue() bool {
	fresh := c.tick-c.lead.since < c.limit(c.cfg.Timing.Suspect)
	if len(c.pace.recent) == 0 || fresh || c.busy() {
		return false
	}
	least := c.limit(c.cfg.Timing.Deadline)
	missed := func(load int64) bool {
		return c.tick-max(c.pace.since, c.pace.untimed) >= c.pace.deadline(least, load)<<min(c.st.Tries, maxShift)
	}
	if !missed(0) || len(c.lostInView()) > 0 {
		return false
	}
	hangs := func(rank int) bool {
		p := c.pace.progress[c.st.ViewIDs[rank]]
		return p.held >= c.pace.deadline(least, p.most)
	}
	late := slices.DeleteFunc(c.late(), func(rank int) bool {
		// In a split by layers, nobody else can do its work (docs/internals/protocol.md, rule 60).
		hasWorkToLose := c.st.Work[rank] >= 0 && place.TieOf(c.st.ranges) != place.ByGroup
		return !hangs(rank) && (!missed(c.pace.load) || !hasWorkToLose)
	})
	if i := slices.IndexFunc(late, hangs); i >= 0 && c.st.Lates > 0 && !c.lacksData(late[i]) && c.expel(late[i]) {
		return true
	}
	return len(late) > 0 && c.passOver(late)
}

// lacksData reports whether a rank is waiting for its samples. Removing it wouldn't help: others may lack them too.
func (c *Core) lacksData(rank int) bool {
	w := c.waitsOf(c.st.ViewIDs[rank])
	return w.fence == c.st.Fence && w.phase == "data"
}

// waitsOf returns what a member last said that it is doing.
func (c *Core) waitsOf(id uint64) waits {
	if p := c.peers[id]; p != nil {
		return p.waits
	}
	return c.waits
}

// late returns the ranks that are delaying the current attempt, worst first. On a tie, non-voters come first, then
// higher ranks.
func (c *Core) late() []int {
	n := len(c.st.ViewIDs)
	ready, waits := make([]bool, n), make([][]int, n)
	for r, id := range c.st.ViewIDs {
		w := c.waitsOf(id)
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
