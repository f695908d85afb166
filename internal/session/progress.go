package session

import (
	"math"
	"time"

	"shoal/fsdp"
	"shoal/report"
	"shoal/runfile"
)

// progress follows one stretch of training. It records steps and evaluations, and passes them to Config.Progress.
type progress struct {
	s          *session
	hyper      fsdp.Hyper
	start      time.Time
	now        Progress
	evaluating bool
}

// newProgress returns a progress that continues the session's history.
func (s *session) newProgress(hyper fsdp.Hyper) *progress {
	past := s.history.copy()
	p := &progress{s: s, hyper: hyper, start: time.Now(),
		now: Progress{Step: len(past.Losses), Steps: hyper.Steps, Loss: math.NaN(), Samples: past.Samples}}
	if p.now.Step > 0 {
		p.now.Loss = past.Losses[p.now.Step-1]
	}
	s.stop.tellPausing = func() { p.tell(Pausing) }
	if s.out != nil {
		s.out.OnStart = func() { p.tell(Saving) }
	}
	evals := stepEvals(past.Evaluations)
	s.live.resetEvals(evals)
	s.startPreviews()
	if s.cfg.OnHistory != nil {
		h := report.History{RunID: s.runID, FirstRunID: s.checkpoints.firstID(), Samples: past.Samples,
			RunFile: string(runfile.Marshal(s.task.Run.WithoutPaths())), Loss: past.Losses, Evals: evals}
		for step := range past.Losses {
			h.LR = append(h.LR, hyper.LearningRate(step))
		}
		s.cfg.OnHistory(h)
	}
	return p
}

func (p *progress) tell(phase Phase) { p.tellAt(phase, time.Since(p.start)) }

func (p *progress) tellAt(phase Phase, elapsed time.Duration) {
	p.now.Phase, p.now.Elapsed, p.now.Peers = phase, elapsed, p.s.mode.peers()
	if p.s.cfg.Progress != nil {
		p.s.cfg.Progress(p.now)
	}
}

// evaluated is called with each evaluation of train.eval_every.
func (p *progress) evaluated(v *fsdp.Evaluation) {
	p.s.history.addEvaluation(v)
	p.evaluating, p.now.Eval = false, stepEval(v)
	p.s.live.evaluated(*p.now.Eval)
	p.tell(Evaluated)
	p.now.Eval = nil
}

// stepEval converts an evaluation, which may be nil, to the report's type.
func stepEval(v *fsdp.Evaluation) *report.StepEval {
	if v == nil {
		return nil
	}
	return &report.StepEval{Step: v.Step, Loss: report.Number(v.Loss()),
		Accuracy: float64(v.Correct) / float64(max(1, v.Count)), StateHash: v.StateHash.String()}
}

func stepEvals(list []fsdp.Evaluation) (evals []report.StepEval) {
	for i := range list {
		evals = append(evals, *stepEval(&list[i]))
	}
	return evals
}
