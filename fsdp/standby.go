package fsdp

import (
	"cmp"
	"slices"
)

// Every step waits for each holder's parameters, sums and Ready, so one slow holder delays all members. The leader
// therefore puts slow members on standby if the others have room for their state. A member on standby holds no state,
// but still gets the microbatches that it can finish in time.

const (
	slowTimes = 3 // a member is slow if it takes this many times as long as the others
	inARow    = 6 // measurements in a row that reclassify a member; shorter streaks happen on any busy machine

	// rollCall is how often, in steps, the leader also waits for members on standby. It bounds how far they fall
	// behind.
	rollCall = 256
)

// streak counts a member's consecutive measurements that contradict its status as slow or fast.
type streak struct {
	_  struct{} `cbor:",toarray"`
	ID uint64
	N  int
}

// estimate guesses a first cost for slow members that have never computed, because a trial would hold everybody up. m
// is the number of microbatches in a step. A member that needs much of a step just to transfer the model gets its first
// trial much later.
func (d *Decider) estimate(a *Attempt, m int, work []int64, members []ready) {
	const (
		travels = 6        // bytes per parameter: the bf16 value and its gradient
		passes  = 3        // frames, checksums and copies take about twice as long as the cipher
		warmup  = 16 << 20 // start-up cost, expressed in bytes: new streams, and code that a browser has yet to compile
	)
	cost := make([]int64, len(members))
	for r := range members {
		cost[r] = members[r].Cost
	}
	for r, member := range a.Members {
		if !member.Slow || member.Rate <= 0 || work[r] != NoWork || slices.Max(cost) == 0 {
			continue
		}
		step, moving := finishTime(m, cost), (warmup+passes*travels*int64(d.Layout.Parameters()))*1e6/member.Rate
		if work[r] = 2*finishTime(1, cost) + moving; 5*moving > 2*step {
			work[r] = max(work[r], 8*step)
		}
	}
}

// findSlow returns which members are slow, and keeps their streaks in o's notes. old is the work of the attempt that
// just ended. findSlow adjusts work so that suspects are measured again in the next attempt.
func (d *Decider) findSlow(a *Attempt, o *Outcome, old, work []int64, members []ready) (slow []bool) {
	m := d.microbatches(o.Step)
	usual, held := usualCost(m, costs(work)), d.held(a)
	before := o.Notes.Streaks
	o.Notes.Streaks = nil
	var suspects []int
	for r, member := range a.Members {
		n := 0
		if i := slices.IndexFunc(before, func(s streak) bool { return s.ID == member.ID }); i >= 0 {
			n = before[i].N
		}
		cost, lags := members[r].Cost, members[r].sure > slowTimes*usual || member.Lag > 0 || hasSlowLink(r, held, members)
		switch {
		case !member.Slow && old[r] < 0: // lateness is expensive, so it counts as several measurements
			n += inARow / 2
		case !member.Slow && lags, member.Slow && !lags && cost > 0 && 2*cost <= slowTimes*usual:
			n++
		case cost > 0:
			n = 0
		}
		if n >= inARow && o.Kind == EntryCommit {
			member.Slow, n, work[r] = !member.Slow, 0, cmp.Or(cost, work[r])
		}
		if n > 0 {
			o.Notes.Streaks = append(o.Notes.Streaks, streak{ID: member.ID, N: n})
		}
		if !member.Slow && lags {
			suspects = append(suspects, r)
		}
		slow = append(slow, member.Slow)
	}
	oneEach(m, work, suspects)
	return slow
}

// usualCost returns the cost of a step's median microbatch, so members are weighted by how much they compute.
func usualCost(m int, cost []int64) int64 {
	var all []int64
	for r, n := range deal(0, m, cost) {
		all = append(all, slices.Repeat(cost[r:r+1], n)...)
	}
	slices.Sort(all)
	return all[(len(all)-1)/2]
}

// oneEach lowers the costs of the given ranks until each gets one of m microbatches, if there are enough.
func oneEach(m int, work []int64, ranks []int) {
	end := finishTime(max(1, m-len(ranks)), costs(work))
	for _, r := range ranks {
		work[r] = min(work[r], max(1, end-1))
	}
}

// held returns how many elements each rank holds.
func (d *Decider) held(a *Attempt) []int64 {
	held := make([]int64, len(a.Members))
	for k, r := range d.Layout.Ranges {
		held[a.Owner[k]] += int64(r.N)
		for _, b := range a.Backups[k] {
			held[b] += int64(r.N)
		}
	}
	return held
}

// hasSlowLink reports whether the link to a holder delayed most of the members that computed. A member counts as
// delayed if its gradients to that holder took much of the step, and far longer than those to most other holders.
func hasSlowLink(rank int, held []int64, members []ready) bool {
	yes, asked := 0, 0
	for from := range members {
		m := &members[from]
		if from == rank || m.Samples == 0 || m.Sent == nil || m.Arrived == nil || held[rank] == 0 {
			continue
		}
		quicker, others := 0, 0
		for to, took := range m.Sent {
			if to == rank || took == 0 || held[to] == 0 {
				continue
			}
			others++
			if more := max(1, float64(held[rank])/float64(held[to])); float64(m.Sent[rank]) > slowTimes*more*float64(took) {
				quicker++
			}
		}
		asked++
		if quicker > 0 && 2*quicker >= others && 2*m.Sent[rank] > m.Arrived[from] {
			yes++
		}
	}
	return 2*yes > asked
}
