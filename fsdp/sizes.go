package fsdp

import (
	"cmp"
	"slices"
)

// MeanSize is the size of an average microbatch. A member's cost (see Deal) is its time for one of this size.
const MeanSize = 1000

// Sizes says how much computing each microbatch takes, for data whose samples differ, as chats do. A size is at least
// 1, and relative to MeanSize. Both functions must be pure, and may be called from several goroutines. A nil function
// means that all microbatches are alike. Sizes affect only speed, never the result.
type Sizes struct {
	Step func(step int) []int64 // the microbatches of Config.Order(step)
	Eval func() []int64         // those of Config.Eval
}

// dealing says who computes which microbatches of a list.
type dealing struct {
	shares []Share // by rank: a part of order
	order  []int   // the microbatches' numbers, share after share; nil means 0, 1, 2 and so on
	loads  []int64 // by rank: the sum of its microbatches' sizes
	sized  bool    // the sizes were known
}

// newDealing deals m microbatches. Their sizes are ignored unless there are m of them. If inOrder is set, each member
// gets the same microbatches as from Deal.
func newDealing(step, m int, sizes, work []int64, inOrder bool) dealing {
	x := dealing{shares: Deal(step, m, work), loads: make([]int64, len(work)), sized: m > 0 && len(sizes) == m}
	if x.sized && !inOrder {
		x.order = make([]int, 0, m)
		for r, list := range dealBySize(step, sizes, work, x.shares) {
			x.shares[r] = Share{len(x.order), len(x.order) + len(list)}
			x.order = append(x.order, list...)
		}
	}
	for r, s := range x.shares {
		if !x.sized {
			x.loads[r] = MeanSize * int64(s.Last-s.First)
			continue
		}
		for i := s.First; i < s.Last; i++ {
			x.loads[r] += sizes[x.number(i)]
		}
	}
	return x
}

// number returns the microbatch at a position of the shares.
func (x *dealing) number(i int) int {
	if x.order == nil {
		return i
	}
	return x.order[i]
}

// dealBySize returns each member's microbatches. From the largest down, each goes to the member that would finish it
// first (Graham 1969, "Bounds on Multiprocessing Timing Anomalies"). The same members compute as in Deal's shares, so
// all that decides who is idle, and when it gets a trial, holds for any sizes.
func dealBySize(step int, sizes, work []int64, shares []Share) [][]int {
	left := make([]int, len(sizes))
	for i := range left {
		left[i] = i
	}
	slices.SortStableFunc(left, func(a, b int) int { return cmp.Compare(sizes[b], sizes[a]) })
	cost, n := costs(work), len(work)
	lists, loads := make([][]int, n), make([]int64, n)
	due := deal(step, len(sizes), cost)
	var ranks []int
	for i := range n {
		switch r := turn(step, 1, i, n); { // equal members take turns with the largest
		case shares[r].idle():
		case due[r] == 0: // a trial; a tiny one would measure only overhead
			mid := len(left) / 2
			lists[r] = []int{left[mid]}
			left = slices.Delete(left, mid, mid+1)
		default:
			ranks = append(ranks, r)
		}
	}
	empty := len(ranks)
	for i, next := range left {
		end := func(r int) float64 { return float64(loads[r]+sizes[next]) * float64(cost[r]) }
		best := -1
		for _, r := range ranks {
			if (lists[r] == nil || len(left)-i > empty) && (best < 0 || end(r) < end(best)) {
				best = r
			}
		}
		if lists[best] == nil {
			empty--
		}
		lists[best], loads[best] = append(lists[best], next), loads[best]+sizes[next]
	}
	return lists
}

// room returns, by rank, the load that a member could finish in the time that the deal expects the step to take. A
// member with a smaller load waits for the others, so its times say little about its speed.
func (x *dealing) room(work []int64) []int64 {
	if !x.sized { // the loads differ by one microbatch at most, which correctCosts allows for
		return x.loads
	}
	cost, end := costs(work), 0.0
	for r, c := range cost {
		end = max(end, float64(x.loads[r])*float64(c))
	}
	room := make([]int64, len(cost))
	for r, c := range cost {
		if c > 0 {
			room[r] = max(x.loads[r], int64(min(end/float64(c), maxCost)))
		}
	}
	return room
}

// costOf returns the cost of a member that takes the given microseconds for a load, and timeOf is its inverse.
func costOf(micros, load int64) int64 { return scaled(micros, MeanSize, load) }
func timeOf(load, cost int64) int64   { return scaled(cost, load, MeanSize) }

// scaled returns x*a/b, but at most maxCost.
func scaled(x, a, b int64) int64 { return int64(min(float64(x)*float64(a)/float64(b), maxCost)) }

// Loads deals microbatches of the given sizes as a step does, and returns the sum of each member's sizes. work is the
// same as for Deal.
func Loads(step int, sizes, work []int64) []int64 {
	return newDealing(step, len(sizes), sizes, work, false).loads
}

// deal deals m microbatches. In inexact formats the sums depend on who computes what, so sizes must not change that.
func (d *Decider) deal(turn, m int, sizes, work []int64) dealing {
	if d.Strategy == Pipeline { // everybody gets all
		all := newDealing(turn, m, sizes, []int64{0}, true)
		return dealing{shares: slices.Repeat(all.shares, len(work)), loads: slices.Repeat(all.loads, len(work))}
	}
	return newDealing(turn, m, sizes, work, !d.Hyper.Reduce.Exact())
}

// dealStep deals the m microbatches of a step.
func (d *Decider) dealStep(step, m int, work []int64) dealing {
	var sizes []int64
	if d.Sizes.Step != nil && m > 0 {
		sizes = d.Sizes.Step(step)
	}
	return d.deal(step, m, sizes, work)
}

// Loads returns each member's load in the attempt that follows the outcome prev: the sum of its microbatches' sizes.
// An evaluation has several rounds, and the largest counts. Loads returns nil if there are no Sizes.
func (d *Decider) Loads(prev []byte, work []int64) []int64 {
	if d.Sizes.Step == nil {
		return nil
	}
	var o *Outcome
	if prev != nil {
		var err error
		if o, err = DecodeOutcome(prev); err != nil {
			return nil // Judge reports it
		}
	}
	if d.trains(o) {
		step, _, _, _, _ := d.next(o)
		return d.dealStep(step, d.microbatches(step), work).loads
	}
	loads := make([]int64, len(work))
	for round, sizes := range d.evalRounds() {
		for r, load := range d.deal(round, len(sizes), sizes, work).loads {
			loads[r] = max(loads[r], load)
		}
	}
	return loads
}

// evalRounds returns the sizes of the microbatches in each round of an evaluation, or nil if they are unknown.
func (d *Decider) evalRounds() [][]int64 {
	if d.Sizes.Eval == nil {
		return nil
	}
	return slices.Collect(slices.Chunk(d.Sizes.Eval(), evalPass(d.Hyper)))
}
