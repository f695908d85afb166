package fsdp

import "slices"

// pass is one stage, forward or backward, over all of a member's microbatches.
type pass struct {
	stage    int
	unit     int
	backward bool
	release  bool // the unit is released afterwards
	finish   bool // backward only: the unit's local gradient is complete afterwards
}

// schedule is the order in which an attempt computes stages and gathers units. It is the same on every member.
type schedule struct {
	passes  []pass // the forward passes, then any backward passes
	stages  int    // number of forward passes
	gathers []int  // units in the order in which they are gathered
}

func (sched *schedule) forward() []pass  { return sched.passes[:sched.stages] }
func (sched *schedule) backward() []pass { return sched.passes[sched.stages:] }

// newSchedule lists the stages forward and then, for training, backward. units[s] is the unit of stage s. The root unit
// stays gathered from its first use to its last. Any other unit is released when the schedule moves on, so at most the
// root and two others are held at once.
//
// This is where mesh.reshard takes effect. With mesh.reshard: false, the keep flag is true, and units stay gathered
// until their backward pass is over.
func newSchedule(units []int, training, keep bool) schedule {
	sched := schedule{stages: len(units)}
	for s, u := range units {
		sched.passes = append(sched.passes, pass{stage: s, unit: u})
	}
	if training {
		for s := len(units) - 1; s >= 0; s-- {
			sched.passes = append(sched.passes, pass{stage: s, unit: units[s], backward: true})
		}
	}
	held, last := map[int]bool{}, map[int]int{}
	for i := range sched.passes {
		p := &sched.passes[i]
		last[p.unit] = i
		if !held[p.unit] {
			held[p.unit] = true
			sched.gathers = append(sched.gathers, p.unit)
		}
		if p.unit != 0 && sched.leaves(i) && (p.backward || !training || !keep) {
			p.release = true
			held[p.unit] = false
		}
	}
	for u, i := range last {
		sched.passes[i].finish = training
		if u == 0 || keep {
			sched.passes[i].release = true
		}
	}
	return sched
}

// sliced lists the root unit once for each of its slices.
func (sched schedule) sliced(l *Layout) schedule {
	if at := slices.Index(sched.gathers, 0); at >= 0 {
		sched.gathers = slices.Insert(sched.gathers, at, make([]int, l.slices(0)-1)...)
	}
	return sched
}

// leaves reports whether the schedule moves on to another unit after pass i, ignoring passes of the root unit.
func (sched *schedule) leaves(i int) bool {
	for _, p := range sched.passes[i+1:] {
		if p.unit != 0 {
			return p.unit != sched.passes[i].unit
		}
	}
	return true
}
