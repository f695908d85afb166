package fsdp

import (
	"context"
	"slices"

	"shoal/model"
)

// A run may show people what its model can do, and whose work it is. Nothing in this file changes a parameter
// (docs/internals/protocol.md, rule 63).

// A Viewer looks at the whole model now and then. Only the engine's goroutine calls it.
type Viewer interface {
	// Wants reports whether the next evaluation, or else the end of the run, should bring the parameters. That would
	// take about this many seconds.
	Wants(seconds float64) bool
	// Add is like Config.Export. A look starts over if a member is lost partway through.
	Add(p model.Param, values []float32)
	// Look is called when all tensors are there. They are from after this step. last means that they are the run's
	// result. The run waits for Look, which must return when ctx ends.
	Look(ctx context.Context, step int, last bool, seconds float64)
}

// maxNote limits what a member may tell the others in one Ready.
const maxNote = 192 << 10

// addWishes adds Config.Note to a report, and what the Viewer wants.
func (e *Engine) addWishes(report *ready) {
	if e.cfg.Note != nil {
		if report.Note = e.cfg.Note(); len(report.Note) > maxNote {
			report.Note = nil
		}
	}
	if !e.views() {
		return
	}
	var seconds float64
	for i, u := range e.units {
		if speed := e.peers.Speed(); speed > 0 && !e.place.units[i].whole[e.rank] {
			seconds += float64(4*(u.Len-e.place.units[i].all[e.rank])) / speed
		}
	}
	report.Show = e.cfg.Viewer.Wants(seconds)
}

func (e *Engine) views() bool { return e.cfg.Viewer != nil && slices.Contains(e.place.Viewers, e.rank) }

// passWishes copies the members' wishes to an outcome. The wish to see the model lasts until an evaluation, because
// the leader doesn't always wait for a member on standby.
func passWishes(o, prev *Outcome, members []ready) {
	o.Show = prev != nil && prev.Show && !o.Evaluated()
	for i := range members {
		if o.Show = o.Show || members[i].Show; len(members[i].Note) > 0 {
			o.Told = append(o.Told, members[i].Note)
		}
	}
}

// shownTo returns the ranks that have asked to see the model in this attempt.
func (e *Engine) shownTo() []int {
	if e.last == nil || !e.last.Show {
		return nil
	}
	return e.place.Viewers
}

// evaluateAndShow is an evaluation of Hyper.EvalEvery. After the last step, the export shows the model.
func (a *attempt) evaluateAndShow(report *ready) error {
	e := a.e
	if err := a.evaluate(report); err != nil || len(e.shownTo()) == 0 || e.step == e.cfg.Hyper.Steps {
		return err
	}
	return a.handOut(e.shownTo(), false)
}

// credit tells Config.Credit whose work a committed step is.
func (e *Engine) credit(o *Outcome) {
	if e.cfg.Credit == nil {
		return
	}
	a, samples := e.attempt, make([]float64, e.place.Size)
	switch size := e.cfg.Hyper.Microbatch; {
	case o.Skipped: // the model has learned nothing from it
	case a.flow != nil:
		all := 0
		for _, leg := range a.flow.legs {
			for stage := max(1, leg.First); stage < leg.End; stage++ { // the first stage only looks rows up
				n := baseElements(e.stages[stage])
				for _, t := range e.layout.stages[stage] {
					n += e.units[e.stages[stage].Unit].span(t).N
				}
				samples[leg.Rank], all = samples[leg.Rank]+float64(n), all+n
			}
		}
		for r := range samples {
			samples[r] *= float64(o.Samples) / float64(max(1, all))
		}
	default:
		for r, share := range a.shares {
			for i := share.First; i < share.Last; i++ {
				samples[r] += float64(min(size, int(o.Samples)-a.number(i)*size))
			}
		}
	}
	e.cfg.Credit(o.Step, e.place.Fence, samples)
}
