package fsdp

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
	passes  []pass
	gathers []int // units in the order in which they are gathered
}

// newSchedule lists the stages forward and then, for training, backward. units[s] is the unit of stage s. The root unit
// stays gathered from its first use to its last. Any other unit is released when the schedule moves on, so at most the
// root and two others are held at once.
//
// This is where mesh.reshard takes effect. If it is false, keep is set, and units stay gathered until their backward
// pass is over.
func newSchedule(units []int, training, keep bool) schedule {
	var w schedule
	for s, u := range units {
		w.passes = append(w.passes, pass{stage: s, unit: u})
	}
	if training {
		for s := len(units) - 1; s >= 0; s-- {
			w.passes = append(w.passes, pass{stage: s, unit: units[s], backward: true})
		}
	}
	held, last := map[int]bool{}, map[int]int{}
	for i := range w.passes {
		v := &w.passes[i]
		last[v.unit] = i
		if !held[v.unit] {
			held[v.unit] = true
			w.gathers = append(w.gathers, v.unit)
		}
		if v.unit != 0 && w.leaves(i) && (v.backward || !training || !keep) {
			v.release = true
			held[v.unit] = false
		}
	}
	for u, i := range last {
		w.passes[i].finish = training
		if u == 0 || keep {
			w.passes[i].release = true
		}
	}
	return w
}

// leaves reports whether the schedule moves on to another unit after pass i, ignoring passes of the root unit.
func (w *schedule) leaves(i int) bool {
	for _, v := range w.passes[i+1:] {
		if v.unit != 0 {
			return v.unit != w.passes[i].unit
		}
	}
	return true
}
