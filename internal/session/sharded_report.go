package session

import (
	"errors"
	"math"
	"slices"

	"shoal/fsdp"
	"shoal/internal/checkpoint"
	"shoal/internal/task"
	"shoal/report"
)

// reportRow returns this peer's row of the report, encoded for the other members.
func (m *sharded) reportRow(res *fsdp.Result) []byte {
	v := m.s.view.Load()
	pausing := m.s.stop.agreed.Load() || m.s.stop.pause.Err() != nil
	if m.ending = true; m.s.previewer != nil && !pausing {
		m.s.previewer.Finish()
	}
	return m.s.encodeRow(report.Peer{
		StandingBy: v.Standby && res.BackupBytes == 0, Legs: m.s.task.Legs(v.Place.Owner)[v.Rank],
		ParametersOwned: int64(res.Owned), ParameterBytes: res.ParameterBytes, GradientBytes: res.GradientBytes,
		OptimizerBytes: res.OptimizerBytes, Samples: res.Samples, StepsComputed: res.Computed, Retries: res.Retries,
		FirstMS: report.InMillis(res.First), Steps: res.Steps,
		TimeMS: report.NewTimes(res.Times), Timeline: report.NewTimeline(res.Timeline),
	})
}

// credit records whose work a step is.
func (m *sharded) credit(step int, fence uint64, samples []float64) {
	for _, v := range m.views {
		if v != nil && v.Fence == fence && len(v.Members) == len(samples) {
			m.s.history.credit(step, v.Members, samples)
		}
	}
}

// note returns this peer's note for the log. In the end, the first member's credits become everybody's, because one
// that joined late may lack a step.
func (m *sharded) note() []byte {
	settle := m.ending && m.s.view.Load().Rank == 0 && m.peers() > 1
	m.ending = false
	return m.s.note(settle)
}

// report builds the run's report from the engine's result.
func (m *sharded) report(res *fsdp.Result) *report.Report {
	r := m.s.report(ending{losses: res.Losses, stepHashes: res.StepHashes, evaluations: res.Evaluations,
		stateHash: res.StateHash, final: finalEval(res.EvalLoss, res.Correct, res.EvalCount), rows: res.MemberRows,
		samples: res.RunSamples - res.Missed, wall: res.Wall, evaluating: res.Evaluating})
	r.Kept, r.Plan = stepEval(res.Best), m.compareWithPlan(r)
	return r
}

// compareWithPlan compares a run with its forecast. It returns nil unless the formulas apply: the run had a single view
// from its first step on, and no peer was on standby.
func (m *sharded) compareWithPlan(r *report.Report) *report.Plan {
	s := m.s
	spared := slices.ContainsFunc(r.Peers, func(p report.Peer) bool { return p.StandingBy })
	if spared || len(r.Views) != 1 || r.ResumedStep > 0 || r.Steps == 0 {
		return nil
	}
	v := s.view.Load()
	f := s.task.Forecast(task.ViewsOf(len(v.Members), v.Place))
	rest, received := r.Measured()
	return &report.Plan{Rest: report.Compared{Planned: float64(f.Rest), Measured: rest},
		Received: report.Compared{Planned: math.Round(f.Run / float64(r.Steps)), Measured: math.Round(received)}}
}

// paused returns the partial report and the PausedError of a paused run.
func (m *sharded) paused(res *fsdp.Result) (*report.Report, error) {
	s := m.s
	e := &PausedError{Steps: s.task.Run.Train.Steps}
	saved := res.Saved
	if saved == nil {
		return nil, e
	}
	e.Step = saved.Position.Step
	s.copies.finishForPause()
	entries := s.checkpoints.entries()
	i := slices.IndexFunc(entries, func(c checkpoint.Entry) bool { return c.Is(saved.Position) })
	switch {
	case i >= 0:
		e.Dir, e.Part = s.checkpoints.folder(), !entries[i].Whole()
	case saved.Failed != "":
		e.Err = errors.New(saved.Failed)
	case s.checkpoints.folder() != "":
		e.Err = errors.New("its manifest was not written")
	}
	if e.Err != nil && kind == "daemon" { // the backups may make up for the member that has failed
		own := *e
		if m.saver.saveOwn(&own, m.ownState()); own.Err == nil {
			e = &own
		}
	}
	return m.report(res), e
}
