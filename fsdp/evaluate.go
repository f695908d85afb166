package fsdp

// evaluate computes the losses of the held-out samples, a few at a time so that memory stays small.
func (a *attempt) evaluate(report *ready) error {
	e := a.e
	e.at(PhaseEvaluate, -1)
	if e.cfg.Eval != nil {
		h := e.cfg.Hyper
		order := make([]int, e.cfg.Eval.Len())
		for i := range order {
			order[i] = i
		}
		list := microbatches(len(order), h.Microbatch)
		per := evalPass(h)
		for round := 0; round*per < len(list); round++ {
			part := list[round*per : min(len(list), (round+1)*per)]
			s := a.share(round, len(part))
			a.startSchedule(e.eval)
			w, err := e.load(e.cfg.Eval, order, part, s, report)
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
	}
	if err := a.export(); err != nil {
		return err
	}
	if err := a.awaitSums(); err != nil { // there are no sums, but there may be fills
		return err
	}
	if e.cfg.Stats != nil {
		report.Stats = e.cfg.Stats(e.res)
	}
	return nil
}

// evalPass returns the number of microbatches in one round of the evaluation. It is limited to eight training batches
// to keep memory small.
func evalPass(h Hyper) int { return max(1, 8*h.Batch/h.Microbatch) }
