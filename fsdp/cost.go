package fsdp

import (
	"cmp"
	"slices"
)

// The leader estimates what a microbatch of MeanSize costs each member. Deal divides the work by these costs.

// nextWork returns the costs for the attempt that follows o, and which members are slow. It completes o's notes.
func (d *Decider) nextWork(a *Attempt, prev, o *Outcome, members []ready) (work []int64, slow []bool) {
	if d.Strategy == Pipeline { // there is nothing to deal
		return make([]int64, len(members)), nil
	}
	if o.Evaluated() { // its times say nothing about a training step
		if prev != nil {
			o.Notes.Streaks = prev.Notes.Streaks
		}
		return a.Work, nil
	}
	if a.Members == nil {
		return d.updateCosts(o.Step, a.Work, members), nil
	}
	m, old := d.microbatches(o.Step), slices.Clone(a.Work)
	dealt := d.dealStep(o.Step, m, old)
	room := dealt.room(old)
	forgiveOverhead(dealt.loads, room, old, members)
	correctCosts(dealt.loads, room, old, members)
	for r, load := range dealt.loads {
		if load > 0 {
			members[r].Cost = max(members[r].Cost, costOf(a.Members[r].Lag.Microseconds(), room[r]))
		}
	}
	if prev != nil {
		o.Notes.Streaks = prev.Notes.Streaks
		for _, c := range prev.Notes.Claims {
			if r := a.rank(c.ID); r >= 0 {
				old[r] = max(old[r], -old[r]) // it sat out because of its claim, not because it was late
			}
		}
	}
	d.estimate(a, m, old, members)
	work = d.updateCosts(o.Step, old, members)
	if d.Hyper.Reduce.Exact() && m > 0 {
		slow = d.findSlow(a, o, old, work, members)
	}
	if len(o.Notes.Claims) < len(members) { // otherwise nobody would be left to compute
		for _, c := range o.Notes.Claims {
			r := a.rank(c.ID)
			work[r] = -max(work[r], 1)
		}
	}
	return work, slow
}

// forgiveOverhead keeps a member's cost from rising unless it took longer than the step was expected to. A part of its
// time doesn't depend on its load, so a small load makes it look slow.
func forgiveOverhead(loads, room, old []int64, members []ready) {
	quickest := int64(maxCost)
	for r := range members {
		if c := members[r].Cost; c > 0 {
			quickest = min(quickest, c)
		}
	}
	for r, load := range loads {
		if m := &members[r]; load > 0 && load < room[r] {
			m.Cost = min(m.Cost, max(cmp.Or(old[r], quickest), 1, scaled(m.Cost, load, room[r])))
		}
	}
}

// correctCosts raises the costs that members report to match what the others observed.
//
// A member has finished when its last gradient reaches the owners. Much of the time until then may be waiting that is
// nobody's fault, as on slow links. To estimate a member's compute time, we take whichever other member finished last,
// and assume that both spent the same fraction of their time computing. The last member to finish is charged at least
// this estimate, and the rest at least half of theirs. So a member that understates its cost or has a slow link stops
// gaining work once it is the last to finish.
func correctCosts(loads, room, old []int64, members []ready) {
	type finisher struct {
		rank     int
		at, busy int64
	}
	var list []finisher
	for r, load := range loads {
		members[r].sure = members[r].Cost
		if at := arrived(r, members); load > 0 && at > 0 {
			list = append(list, finisher{r, at, min(at, timeOf(load, members[r].Cost))})
		}
	}
	slices.SortStableFunc(list, func(a, b finisher) int { return cmp.Compare(b.at, a.at) })
	like := func(f, other finisher) int64 {
		return costOf(scaled(f.at, other.busy, other.at), room[f.rank])
	}
	for i, f := range list {
		var least int64
		switch {
		case len(list) == 1: // there is nobody to compare with
			least = min(old[f.rank], costOf(f.at, room[f.rank]))
		case i == 0:
			if least = like(f, list[1]); f.at > 2*list[1].at {
				members[f.rank].sure = max(members[f.rank].sure, least)
			}
		default:
			least = like(f, list[0]) / 2
		}
		members[f.rank].Cost = max(members[f.rank].Cost, least)
	}
}

// arrived returns the median time at which a rank's last gradient reached the other owners. If there are no other
// owners, it returns the rank's own measurement.
func arrived(rank int, members []ready) int64 {
	var times []int64
	for r := range members {
		if at := members[r].Arrived; r != rank && at != nil && at[rank] > 0 {
			times = append(times, at[rank])
		}
	}
	if len(times) > 0 {
		slices.Sort(times)
		return times[(len(times)-1)/2]
	}
	if at := members[rank].Arrived; at != nil {
		return at[rank]
	}
	return 0
}

// updateCosts returns each member's new cost per microbatch. This is a moving average that gives the new measurement a
// weight of 1/4, or the measurement itself if the cost has more than doubled or halved. A member that computed nothing
// keeps its cost.
//
// A single slow step, even the first, raises the cost at most fourfold. Trials (see deal.go) are exempt from this
// limit, since the member was already slow.
//
// If a member was given no work because it was late, its cost at least doubles, and rises far enough that it gets only
// trials. The member recovers quickly from a brief hiccup, but its trials become rarer if it stays late.
//
// In inexact formats the sums depend on who computes what, so measured times are ignored and only lateness counts.
func (d *Decider) updateCosts(step int, old []int64, members []ready) []int64 {
	if len(old) != len(members) {
		old = make([]int64, len(members))
	}
	cost, quickest := make([]int64, len(members)), int64(maxCost)
	for r := range members {
		if cost[r] = min(max(members[r].Cost, 0), maxCost); !d.Hyper.Reduce.Exact() {
			cost[r] = min(cost[r], 1)
		}
		for _, c := range []int64{cost[r], old[r]} {
			if c > 0 {
				quickest = min(quickest, c)
			}
		}
	}
	m := d.microbatches(step)
	due := deal(step, m, costs(old)) // without trials
	next := make([]int64, len(members))
	for r, c := range cost {
		was := min(old[r], maxCost)
		if was == 0 {
			was = quickest
		}
		switch {
		case c == 0:
			next[r] = old[r]
		case was < 0 || due[r] == 0 || 2*c < was:
			next[r] = c
		case c > 2*was:
			next[r] = min(c, 4*was)
		case old[r] == 0:
			next[r] = c
		default:
			next[r] = max(1, (3*was+c)/4)
		}
	}
	end := finishTime(m, costs(next))
	for r, c := range next {
		if c < 0 {
			next[r] = min(max(end+end/8+1, -2*c), maxCost)
		}
	}
	return next
}

// microbatches returns the number of microbatches in a step, or 0 after the last step.
func (d *Decider) microbatches(step int) int {
	if step >= d.Hyper.Steps {
		return 0
	}
	return len(microbatches(d.BatchSize(step), d.Hyper.Microbatch))
}
