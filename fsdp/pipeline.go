package fsdp

import (
	"cmp"
	"fmt"
	"slices"

	"shoal/kernel"
)

// This file computes a member's legs of a pipeline (route.go). There is no fixed schedule: gradients are summed as
// integers, so their order doesn't matter, and a member takes whatever has arrived (inbox.go).

// trainLegs is attempt.train in a pipeline.
func (a *attempt) trainLegs(report *ready) error {
	e := a.e
	order := e.cfg.Order(e.step)
	report.Max = zeroExponents(len(e.layout.Tensors))
	e.at(PhaseGather, -1)
	if err := a.computeLegs(e.cfg.Train, order, microbatches(len(order), e.cfg.Hyper.Microbatch), report); err != nil {
		return err
	}
	if err := a.awaitSums(); err != nil {
		return err
	}
	a.measure(report)
	return nil
}

// A tour is a member's way through one list of microbatches.
type tour struct {
	*attempt
	all      *work
	first    int // the number of all.list[0] in the attempt
	training bool

	started, flying int   // microbatches, on the first leg
	left            []int // by unit: backward passes until its gradient is complete
	passes, done    int   // of a stage over a microbatch
}

// computeLegs reads a list of microbatches, and computes this member's legs of them.
func (a *attempt) computeLegs(data Dataset, order []int, list [][2]int, report *ready) (err error) {
	e, f := a.e, a.flow
	t := &tour{attempt: a, first: len(f.inputs), training: e.trains(), left: make([]int, len(e.units))}
	if t.count(len(list)); f.has(e.rank) {
		if t.all, err = e.load(data, order, list, f.dealing(e, len(list)), report); err != nil {
			return err
		}
		defer t.all.free(e.dev)
		a.announce(t.all.list)
		err = t.visitAll()
	}
	// Faults are injected at these Points, so every member must reach them.
	if err == nil && !f.has(e.rank) {
		e.at(PhaseForward, -1)
	}
	if err == nil && t.training && !slices.ContainsFunc(f.legs[f.bottom:], func(l Leg) bool { return l.Rank == e.rank }) {
		e.at(PhaseBackward, -1)
	}
	return err
}

// dealing gives all m microbatches to this member: nobody else adds to the sums that it owns.
func (f *flow) dealing(e *Engine, m int) *dealing {
	x := &dealing{shares: make([]Share, e.place.Size)}
	x.shares[e.rank].Last = m
	return x
}

// count works out how many passes this member has to compute for m microbatches.
func (t *tour) count(m int) {
	for _, leg := range t.flow.legs {
		for stage := leg.First; stage < leg.End && leg.Rank == t.e.rank; stage++ {
			if t.passes += m; t.training && stage >= t.e.lowest {
				t.passes += m
				t.left[t.e.stages[stage].Unit] += m
			}
		}
	}
}

// visitAll computes visits until none is left, and every microbatch that this member has started is finished.
func (t *tour) visitAll() error {
	f := t.flow
	for t.done < t.passes || t.flying > 0 {
		v, data, ok := t.takeDue()
		if t.inspectVisit(v, data); !ok && f.legs[0].Rank == t.e.rank && t.started < len(t.all.list) && t.flying < f.window {
			v, ok = visit{number: t.first + t.started}, true
			t.started, t.flying = t.started+1, t.flying+1
		}
		var err error
		switch {
		case !ok:
			err = t.wait()
		case f.isCredit(v):
			t.flying--
		case v.back:
			err = t.backwardLeg(v, data)
		default:
			err = t.forwardLeg(v, data)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// wait returns when something may have arrived. The time counts as Times.Idle.
func (t *tour) wait() error {
	t.e.peers.SetPhase(phaseActivations, -1)
	select {
	case <-t.news:
	case <-t.ctx.Done():
	}
	return t.check()
}

// one returns the work that consists of a visit's microbatch.
func (t *tour) one(v visit) (*microbatch, *work) {
	m := t.all.list[v.number-t.first]
	return m, &work{list: []*microbatch{m}, labels: int64(m.Labels.Len), report: t.all.report}
}

// forwardLeg computes a leg's forward pass, and sends its output on. The last leg turns round.
func (t *tour) forwardLeg(v visit, input []byte) error {
	e, f := t.e, t.flow
	leg, last := f.legs[v.leg], v.leg == len(f.legs)-1
	m, w := t.one(v)
	m.inputs[leg.First] = e.fromHost(input)
	stages := make([]int, 0, leg.End-leg.First)
	for stage := leg.First; stage < leg.End; stage++ {
		stages = append(stages, stage)
	}
	err := t.runStages(TraceForward, stages, w, func(stage int) error { return t.forwardStage(stage, w, t.training) })
	switch {
	case err != nil:
		return err
	case last && t.training:
		return t.backwardLeg(visit{v.number, v.leg, true}, nil)
	case last:
		return t.finished(v)
	}
	if want := f.inputs[v.number][v.leg+1]; m.inputs[leg.End].Len != want {
		return fmt.Errorf("fsdp: stage %d gives %d elements, but OutputLen says %d", leg.End-1, m.inputs[leg.End].Len, want)
	}
	t.mu.Lock()
	f.awaited[visit{v.number, v.leg, true}] = true
	t.mu.Unlock()
	return t.sendBuffer(visit{v.number, v.leg + 1, false}, &m.inputs[leg.End])
}

// backwardLeg computes a leg's backward pass, and sends the gradient of its input back.
func (t *tour) backwardLeg(v visit, dy []byte) error {
	e, f := t.e, t.flow
	leg := f.legs[v.leg]
	m, w := t.one(v)
	m.dy = e.fromHost(dy)
	var stages []int
	for stage := leg.End - 1; stage >= max(leg.First, e.lowest); stage-- {
		stages = append(stages, stage)
	}
	err := t.runStages(TraceBackward, stages, w, func(stage int) error { return t.backwardStage(stage, w) })
	if err != nil {
		return err
	}
	if v.leg > f.bottom {
		err = t.sendBuffer(visit{v.number, v.leg - 1, true}, &m.dy)
	} else {
		e.dev.Free(m.dy)
		err = t.finished(v)
	}
	for _, stage := range stages { // only now, or the leg before would wait behind the sums for the backups
		unit := e.stages[stage].Unit
		if t.left[unit]--; t.left[unit] == 0 && err == nil {
			err = t.reduceScatter(unit, t.want)
		}
	}
	return err
}

// finished makes room for another microbatch, after the last visit of one.
func (t *tour) finished(v visit) error {
	if v.leg == 0 {
		t.flying--
		return nil
	}
	return t.send(visit{v.number, 0, true}, make([]byte, 4*creditLen))
}

// runStages calls compute for each stage, with the stage's parameters in place. That is one event of the timeline.
func (t *tour) runStages(kind EventKind, stages []int, w *work, compute func(stage int) error) error {
	e, phase := t.e, PhaseForward
	if kind == TraceBackward {
		phase = PhaseBackward
	}
	return t.runPass(kind, e.stages[stages[0]].Unit, w, func() error {
		for i, stage := range stages {
			unit := e.stages[stage].Unit
			e.reach(Point{Step: e.step, Phase: phase, Unit: unit, Done: t.done, Passes: t.passes})
			if e.units[unit].full.None() {
				for s := range e.layout.slices(unit) {
					t.assemble(&gathering{slice: e.layout.slice(unit, s)})
				}
			}
			if err := cmp.Or(compute(stage), t.check()); err != nil {
				return err
			}
			t.done++
			if unit != 0 && !e.cfg.KeepGathered && (i+1 == len(stages) || e.stages[stages[i+1]].Unit != unit) {
				e.release(unit)
			}
		}
		return nil
	})
}

// sendBuffer moves b from the device to a visit's leg.
func (t *tour) sendBuffer(v visit, b *kernel.Buffer) error {
	data := make([]byte, 4*b.Len)
	err := t.e.dev.Download(data, *b)
	t.e.dev.Free(*b)
	if *b = (kernel.Buffer{}); err != nil {
		return err
	}
	return t.send(v, data)
}

// fromHost returns activations as a device buffer, or the zero Buffer if there are none.
func (e *Engine) fromHost(data []byte) (b kernel.Buffer) {
	if data != nil {
		b = e.dev.Alloc(kernel.Activations, kernel.F32, len(data)/4)
		e.dev.Upload(b, data)
	}
	return b
}
