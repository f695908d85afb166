package fsdp

import (
	"math/bits"
	"slices"
)

// Share is the microbatches that one member computes in a step: [First, Last) of the global batch's list.
type Share struct{ First, Last int }

// idle reports whether a member computes nothing.
func (s Share) idle() bool { return s.First == s.Last }

// NoWork is the cost of a member that gets no microbatches. Any other negative cost has the same effect: it marks a
// late member, and its magnitude is the member's previous cost.
const NoWork = -1

// maxCost is the upper bound on the cost of a microbatch, in microseconds.
const maxCost = 1 << 40

// A member that is too slow to get any work is occasionally given one microbatch as a trial, in case it has become
// faster. The more a trial costs, the rarer it is, so that all trials together take at most 1/trialShare of the time.
const (
	trialShare = 32
	trialLeast = 8 // minimum number of steps between trials
)

// Deal divides a step's m microbatches among the members so that they finish as early as possible, apart from trials.
// work is each member's cost per microbatch, in microseconds. 0 means unknown; such a member is treated like the
// fastest, so that it gets measured. Equal members take turns from step to step, so their loads even out. The deal
// affects only speed, never the result.
func Deal(step, m int, work []int64) []Share {
	cost := costs(work)
	counts := deal(step, m, cost)
	if tried := trials(step, m, cost, counts); len(tried) > 0 {
		for _, r := range tried {
			cost[r] = 0
		}
		counts = deal(step, m-len(tried), cost)
		for _, r := range tried {
			counts[r] = 1
		}
	}
	shares := make([]Share, len(cost))
	at := 0
	for r, n := range counts {
		shares[r] = Share{at, at + n}
		at += n
	}
	return shares
}

// deal returns how many of m microbatches each member gets, so that all finish as early as possible.
func deal(step, m int, cost []int64) []int {
	end := finishTime(m, cost)
	counts := make([]int, len(cost))
	left := -m
	for r, c := range cost {
		if c > 0 {
			counts[r] = int(end / c)
			left += counts[r]
		}
	}
	for _, r := range last(step, end, left, cost) {
		counts[r]--
	}
	return counts
}

// trials returns the members that get a microbatch in this step although they are too slow: at most max(1, m/2) of
// them. Trial intervals are powers of two, so that trials coincide and together cost no more than the slowest one.
func trials(step, m int, cost []int64, counts []int) (list []int) {
	if m == 0 {
		return nil
	}
	end, least := finishTime(m, cost), 0
	for r, c := range cost {
		if counts[r] > 0 || c <= end {
			continue
		}
		every := max(trialLeast, 1<<bits.Len64(uint64(trialShare*(c-end)/end)))
		if step%every == every-1 {
			list = append(list, r)
			if least == 0 || every < least {
				least = every
			}
		}
	}
	if most := max(1, m/2); len(list) > most {
		first := step / least % len(list)
		list = append(list[first:], list[:first]...)[:most]
	}
	return list
}

// costs fills in unknown costs and sets excluded members to 0. If every member is excluded, all of them get work.
func costs(work []int64) []int64 {
	least, some := int64(0), false
	for _, c := range work {
		some = some || c >= 0
		if c = min(c, maxCost); c > 0 && (least == 0 || c < least) {
			least = c
		}
	}
	cost := make([]int64, len(work))
	for r, c := range work {
		switch {
		case c > 0:
			cost[r] = min(c, maxCost)
		case c == 0 || !some:
			cost[r] = max(1, least)
		}
	}
	return cost
}

// finishTime returns the earliest time at which m microbatches can be done.
func finishTime(m int, cost []int64) int64 {
	if m == 0 {
		return 0
	}
	quickest := int64(maxCost)
	for _, c := range cost {
		if c > 0 {
			quickest = min(quickest, c)
		}
	}
	lo, hi := int64(0), int64(m)*quickest // not enough, enough
	for hi-lo > 1 {
		mid := lo + (hi-lo)/2
		n := int64(0)
		for _, c := range cost {
			if c > 0 {
				n += mid / c
			}
		}
		if n >= int64(m) {
			hi = mid
		} else {
			lo = mid
		}
	}
	return hi
}

// last chooses n members that each get one microbatch fewer. It is needed when the members could finish n more
// microbatches by the end time than the step has. It picks the slowest of those that finish exactly at the end time.
// Equally fast members take turns.
func last(step int, end int64, n int, cost []int64) []int {
	groups := map[int64][]int{} // by cost: ranks
	var slowest []int64
	for r, c := range cost {
		if c > 0 && end%c == 0 {
			if groups[c] == nil {
				slowest = append(slowest, c)
			}
			groups[c] = append(groups[c], r)
		}
	}
	slices.Sort(slowest)
	slices.Reverse(slowest)
	var list []int
	for _, c := range slowest {
		g := groups[c]
		k := min(n-len(list), len(g))
		for i := range k {
			list = append(list, g[turn(step, k, i, len(g))])
		}
	}
	return list
}

// turn returns (step*k + i) mod n. It doesn't overflow, even for an absurd step.
func turn(step, k, i, n int) int {
	hi, lo := bits.Mul64(uint64(step), uint64(k))
	_, rest := bits.Div64(hi%uint64(n), lo, uint64(n))
	return (int(rest) + i) % n
}

// microbatches cuts a batch of n samples into slices of at most size: [lo, hi) pairs.
func microbatches(n, size int) [][2]int {
	list := make([][2]int, 0, n/max(size, 1)+1)
	for lo := 0; lo < n; lo += size {
		list = append(list, [2]int{lo, min(n, lo+size)})
	}
	return list
}
