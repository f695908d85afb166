package fsdp

import (
	"fmt"
	"slices"

	"shoal/model"
)

// Under Pipeline, each unit has one owner, who computes its stages for every microbatch. This file says where a
// microbatch goes, and pipeline.go takes it there. The route follows from the view, so the log knows nothing of it.

// A Leg is the stages [First, End), which the member with this rank computes.
type Leg struct{ Rank, First, End int }

// carriers returns, for each stage, the unit whose owner computes it under Pipeline. A stage whose unit has no ranges
// goes with the stage before it, or with the first that has some.
func (l *Layout) carriers() (list []*UnitLayout) {
	for stage, unit := range l.unitOf {
		if u := &l.Units[unit]; u.first < u.end {
			list = append(list, slices.Repeat([]*UnitLayout{u}, stage+1-len(list))...)
		} else if len(list) > 0 {
			list = append(list, list[stage-1])
		}
	}
	return list
}

// Route returns the legs of a microbatch under Pipeline. owner has a rank for each of l.Ranges.
func (l *Layout) Route(owner []int) (legs []Leg, err error) {
	for stage, u := range l.carriers() {
		rank := owner[u.first]
		if slices.ContainsFunc(owner[u.first:u.end], func(r int) bool { return r != rank }) {
			return nil, fmt.Errorf("fsdp: unit %s has several owners, but a pipeline needs one", u.Name)
		}
		if n := len(legs); n == 0 || legs[n-1].Rank != rank {
			legs = append(legs, Leg{Rank: rank, First: stage})
		}
		legs[len(legs)-1].End = stage + 1
	}
	return legs, nil
}

// A Duty says, by stage, what a member of a pipeline computes, and what it may have to compute after a death.
type Duty struct{ Computed, Spare []bool }

// DutyOf returns the Duty of the member that has view v and receives some of these fills.
func (l *Layout) DutyOf(v *View, fills []Fill) (p Duty) {
	for _, u := range l.carriers() {
		spare := false
		for k := u.first; k < u.end; k++ {
			spare = spare || slices.Contains(v.Backups[k], v.Rank) || slices.Contains(fills, Fill{Range: k, To: v.Rank})
		}
		p.Computed, p.Spare = append(p.Computed, v.Owner[u.first] == v.Rank), append(p.Spare, spare)
	}
	return p
}

// lowest returns the stage with which the backward pass ends, because no earlier one has trained parameters.
func (l *Layout) lowest() int {
	for stage, tensors := range l.stages {
		if slices.ContainsFunc(tensors, func(t int) bool { return !l.Units[l.unitOf[stage]].span(t).Frozen }) {
			return stage
		}
	}
	return len(l.stages) - 1
}

// A visit is a microbatch's turn at a leg. It names the data that the leg needs for it.
type visit struct {
	number, leg int
	back        bool
}

// A course is the way of the microbatches in one attempt.
type course struct {
	legs []Leg
	// bottom is the leg at which a microbatch's way ends: the last one in an evaluation, and otherwise the one with the
	// lowest trained stage. If that is not the first leg, it tells the first with a credit.
	bottom int
}

// creditLen is the number of elements in a credit. Collectives.Give sends nothing for none.
const creditLen = 1

func newCourse(l *Layout, owner []int, training bool) (c course, err error) {
	if c.legs, err = l.Route(owner); training {
		lowest := l.lowest()
		c.bottom = slices.IndexFunc(c.legs, func(leg Leg) bool { return leg.End > lowest })
	} else {
		c.bottom = len(c.legs) - 1
	}
	return c, err
}

func (c *course) isCredit(v visit) bool { return v.back && v.leg == 0 && c.bottom > 0 }

// from returns the leg that sends the data of v, or -1 if there is no such data.
func (c *course) from(v visit) int {
	switch {
	case !v.back:
		return v.leg - 1
	case c.isCredit(v):
		return c.bottom
	case v.leg >= c.bottom && v.leg < len(c.legs)-1:
		return v.leg + 1
	}
	return -1
}

// elements returns the length of v's data. inputs is the result of inputLens.
func (c *course) elements(v visit, inputs []int) int {
	switch {
	case c.isCredit(v):
		return creditLen
	case v.back:
		return inputs[v.leg+1]
	}
	return inputs[v.leg]
}

// inputLens returns the number of elements in each leg's input.
func (c *course) inputLens(stages []model.Stage, b model.DeviceBatch) []int {
	lens := make([]int, len(c.legs))
	for i, leg := range c.legs[:len(c.legs)-1] {
		lens[i+1] = lens[i]
		for _, st := range stages[leg.First:leg.End] {
			lens[i+1] = st.Layer.(model.SizedLayer).OutputLen(b, lens[i+1])
		}
	}
	return lens
}

// arrivals returns the visits of one microbatch for which data comes to a rank.
func (c *course) arrivals(rank int) (list []visit) {
	for i, leg := range c.legs {
		for _, v := range []visit{{leg: i}, {leg: i, back: true}} {
			if leg.Rank == rank && c.from(v) >= 0 {
				list = append(list, v)
			}
		}
	}
	return list
}

func (c *course) has(rank int) bool {
	return slices.ContainsFunc(c.legs, func(leg Leg) bool { return leg.Rank == rank })
}

// tag names a visit in Collectives.Give, and visit is its inverse.
func (c *course) tag(v visit) int {
	if v.back {
		return 2*(v.number*len(c.legs)+v.leg) + 1
	}
	return 2 * (v.number*len(c.legs) + v.leg)
}

func (c *course) visit(tag int) visit {
	return visit{tag / 2 / len(c.legs), tag / 2 % len(c.legs), tag%2 == 1}
}

// maxTags is how many tags of one kind a Comm must tell apart.
const maxTags = 1 << 20

// CheckPipeline returns an error unless a run can use Pipeline. It reads c.Model, c.Hyper and c.Eval.
func CheckPipeline(c *Config) error {
	if !c.Hyper.Reduce.Exact() {
		return fmt.Errorf("a pipeline adds gradients in any order, so it can't sum them as %s", c.Hyper.Reduce)
	}
	stages := c.Model.Stages()
	for i, st := range stages[:len(stages)-1] {
		if _, ok := st.Layer.(model.SizedLayer); !ok {
			return fmt.Errorf("a pipeline must know the size of each stage's output: give %T, of stage %d, "+
				"the method of model.SizedLayer", st.Layer, i)
		}
	}
	most := maxTags / 2 / len(stages) * c.Hyper.Microbatch
	if c.Hyper.Batch > most || c.Eval != nil && c.Eval.Len() > most {
		return fmt.Errorf("a pipeline of this model takes at most %d samples in a step or an evaluation: "+
			"use fewer, or larger microbatches", most)
	}
	return nil
}

// offRoute describes how a Ready of a training step contradicts the route, or returns "". The last leg counts the
// samples and the loss, and only a unit's owner has its gradients (docs/internals/protocol.md, rule 59).
func (d *Decider) offRoute(a *Attempt, rank int, m *ready) string {
	legs, err := d.Layout.Route(a.Owner)
	if err != nil {
		return "" // no member can compute in this view
	}
	want := 0
	if legs[len(legs)-1].Rank == rank {
		want = d.BatchSize(m.Step)
	}
	if m.Samples != int64(want) {
		return fmt.Sprintf("says that it finished %d samples of step %d, not %d", m.Samples, m.Step+1, want)
	}
	foreign := m.Square != 0 || want == 0 && (!m.Finite || m.Loss != 0)
	for _, u := range d.Layout.Units {
		for _, s := range u.Spans {
			foreign = foreign || a.Owner[u.first] != rank && (m.Max[s.Tensor] != expZero || m.Squares[s.Tensor] != u128{})
		}
	}
	if foreign {
		return fmt.Sprintf("reports results for step %d that it didn't compute", m.Step+1)
	}
	return ""
}
