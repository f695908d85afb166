package fsdp

// With Hyper.EvalEvery, an evaluation is an attempt of its own, which comes before the step's first training attempt
// and ends with a Retry (docs/internals/protocol.md, rule 33). Without it, the run's last attempt does the only
// evaluation.

// Evaluation is the result on the held-out samples after Step steps. It consists of exact sums, so it doesn't depend on
// who computed what.
type Evaluation struct {
	_         struct{} `cbor:",toarray"`
	Step      int      `json:"step"`
	Sum       int64    `json:"sum"`    // of the losses, in fixed point; see Loss
	Finite    bool     `json:"finite"` // all losses were finite
	Count     int64    `json:"count"`  // labels
	Correct   int64    `json:"correct"`
	StateHash Hash     `json:"state_hash"` // of the parameters that were evaluated
}

// Loss returns the mean loss per label, or NaN if it was not finite.
func (v *Evaluation) Loss() float64 { return meanLoss(v.sums()) }

func (v *Evaluation) sums() *ready {
	return &ready{Loss: v.Sum, Finite: v.Finite, Count: v.Count, Correct: v.Correct}
}

// after reports whether v exists and was made after the given number of steps.
func (v *Evaluation) after(steps int) bool { return v != nil && v.Step == steps }

// EvaluatesAfter reports whether EvalEvery calls for an evaluation after this many steps.
func (h *Hyper) EvaluatesAfter(steps int) bool {
	return h.EvalEvery > 0 && (steps%h.EvalEvery == 0 || steps == h.Steps)
}

// Evaluated reports whether the attempt was an evaluation. Its result is o.Evaluation.
func (o *Outcome) Evaluated() bool { return o.Attempt == 0 && o.Evaluation.after(o.Step) }

// evaluates reports whether the attempt that follows prev is an evaluation.
func (d *Decider) evaluates(prev *Outcome) bool {
	step, retries, _, _, _ := d.next(prev)
	return retries == 0 && d.Hyper.EvaluatesAfter(step)
}

// trains reports whether the attempt that follows prev computes gradients.
func (d *Decider) trains(prev *Outcome) bool {
	step, _, _, _, _ := d.next(prev)
	return step < d.Hyper.Steps && !d.evaluates(prev)
}

// evaluates and trains say the same about this member's current attempt.
func (e *Engine) evaluates() bool { return e.retries == 0 && e.cfg.Hyper.EvaluatesAfter(e.step) }
func (e *Engine) trains() bool    { return e.step < e.cfg.Hyper.Steps && !e.evaluates() }

// evaluate computes the losses of the held-out samples, a few at a time so that memory stays small.
func (a *attempt) evaluate(report *ready) error {
	e := a.e
	e.at(PhaseEvaluate, -1)
	if e.cfg.Eval == nil {
		return nil
	}
	order := make([]int, e.cfg.Eval.Len())
	for i := range order {
		order[i] = i
	}
	list, per := microbatches(len(order), e.cfg.Hyper.Microbatch), evalPass(e.cfg.Hyper)
	rounds := e.decider.evalRounds()
	for round := 0; round*per < len(list); round++ {
		part := list[round*per : min(len(list), (round+1)*per)]
		if a.flow != nil {
			if err := a.computeLegs(e.cfg.Eval, order, part, report); err != nil {
				return err
			}
			continue
		}
		var sizes []int64
		if round < len(rounds) {
			sizes = rounds[round]
		}
		dealt := e.decider.deal(round, len(part), sizes, e.work)
		a.startSchedule(e.eval, dealt.shares)
		w, err := e.load(e.cfg.Eval, order, part, &dealt, report)
		if err != nil {
			return err
		}
		if err := a.forward(e.eval, w); err != nil {
			return err
		}
		if err := a.finishSchedule(); err != nil {
			return err
		}
		w.free(e.dev)
	}
	return nil
}

// evalPass returns the number of microbatches in one round of the evaluation. It is limited to eight training batches
// to keep memory small.
func evalPass(h Hyper) int { return max(1, 8*h.Batch/h.Microbatch) }

// evaluated completes the outcome of an evaluation. Of two steps with the same loss, the earlier one stays the best.
func (d *Decider) evaluated(o *Outcome, exps []int16, sum *ready, members []ready) *Outcome {
	hash, _ := o.Hash()
	v := &Evaluation{Step: o.Step, Sum: sum.Loss, Finite: sum.Finite, Count: sum.Count, Correct: sum.Correct,
		StateHash: hash}
	o.Kind, o.Next, o.Evaluation = EntryRetry, exps, v
	if d.Hyper.KeepBest && v.Finite && v.Count > 0 && (o.Best == nil || v.Loss() < o.Best.Loss()) {
		o.Best = v
	}
	o.MemberRows = d.pauseMarker(members)
	return o
}

// recordEvaluation adds an outcome's evaluation to the Result, unless it is there already.
func (e *Engine) recordEvaluation(o *Outcome) {
	e.res.Best = o.Best
	v, n := o.Evaluation, len(e.res.Evaluations)
	if v == nil {
		return
	}
	if n == 0 || e.res.Evaluations[n-1].Step < v.Step {
		e.res.Evaluations = append(e.res.Evaluations, *v)
	}
	if e.hashDue(v.Step) {
		e.res.hashed(v.Step, v.StateHash)
	}
}

// keepBest copies the trained parameters of every range held here (docs/internals/protocol.md, rule 34).
func (e *Engine) keepBest() {
	for _, u := range e.units {
		for _, h := range u.holdings() {
			if h.trained > 0 {
				e.dev.Copy(h.best, h.p.Slice(0, h.trained))
			}
		}
	}
}
