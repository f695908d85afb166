package report

// StepEval is the result on held-out samples after a step. See train.eval_every in docs/reference/run-file.md.
type StepEval struct {
	Step      int     `json:"step"` // 0 means before the first step
	Loss      Number  `json:"loss"` // mean per label
	Accuracy  float64 `json:"accuracy"`
	StateHash string  `json:"state_hash"` // of the parameters that were evaluated
}

// ModelHash returns the state hash of the run's resulting model: that of the kept step, or else of the last step.
func (r *Report) ModelHash() string {
	if r.Kept != nil {
		return r.Kept.StateHash
	}
	return r.StateHash
}

// History is what a run has done before a peer takes its first step in it.
type History struct {
	RunID      string     `json:"run_id"`
	FirstRunID string     `json:"first_run_id"` // the RunID of the run's first start; a resume doesn't change it
	RunFile    string     `json:"run_file"`     // without local paths
	Loss       Losses     `json:"loss"`         // of each step so far
	LR         []float64  `json:"lr"`           // the learning rate of each of these steps
	Evals      []StepEval `json:"evals"`
	Samples    int64      `json:"samples"` // samples so far; shoal.Progress.Samples counts on from here
}
