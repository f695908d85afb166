package fsdp

// pass is one stage computed for all of a member's microbatches.
type pass struct {
	stage    int
	unit     int
	backward bool
	release  bool // the unit is dropped afterwards
	finish   bool // backward: the unit's gradient is whole afterwards
}

// schedule is the order of an attempt: which stages are computed, and which units are gathered for them, the next one
// always ahead of time. It is the same on every member.
type schedule struct {
	passes  []pass
	gathers []int // units in the order in which they are gathered
}

// newSchedule goes through the stages forward and, for training, backward. units[s] is stage s's unit. The root unit stays
// gathered from its first use to its last; any other unit is dropped when the walk leaves it, or, if keep is set, when
// its backward visit is over. So at most the root and two other units are held at once, unless keep is set.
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

// leaves says whether the next visit that is not to the root goes to another unit than visit i.
func (w *schedule) leaves(i int) bool {
	for _, v := range w.passes[i+1:] {
		if v.unit != 0 {
			return v.unit != w.passes[i].unit
		}
	}
	return true
}
