package fsdp

import (
	"context"
	"errors"

	"github.com/fxamacker/cbor/v2"
)

// Run trains until the run is done. It returns early if the others continue without this member (ErrLeft), the run
// rolls back to a checkpoint (ErrRestored), ctx is cancelled, or something fails.
func (e *Engine) Run(ctx context.Context) (*Result, error) {
	start := e.now()
	e.startTiming(start)
	defer context.AfterFunc(ctx, func() { e.dev.Cancel(context.Cause(ctx)) })()
	for {
		step := e.step
		entry, err := e.runAttempt(ctx)
		if err != nil {
			return nil, err
		}
		if done, err := e.apply(entry); err != nil {
			if errors.Is(err, ErrLeft) {
				return e.res, err
			}
			return nil, err
		} else if done {
			return e.res, nil
		}
		if e.step > step {
			e.timeStep(e.now(), start)
		}
	}
}

// runAttempt tries one step, or evaluates after the last one: from the parameters to the log entry that ends it. The entry
// may come at any moment: then all that was begun is dropped.
func (e *Engine) runAttempt(ctx context.Context) (Entry, error) {
	m := 0
	if e.step < e.cfg.Hyper.Steps {
		m = len(microbatches(len(e.cfg.Order(e.step)), e.cfg.Hyper.Microbatch))
	}
	a, err := e.begin(ctx, m)
	if err != nil {
		return Entry{}, err
	}
	e.attempt = a
	if e.mustPause() {
		a.end(errPaused)
		return e.pause(ctx)
	}
	if err := a.compute(); err != nil {
		a.end(err)
		if !errors.As(err, &interrupted{}) {
			return Entry{}, err
		}
		if e.mustPause() {
			return e.pause(ctx)
		}
	}
	s := e.startSpan(TraceCommit, -1)
	entry, err := e.cfg.Comm.Next(ctx)
	e.decidedAt = s.start + e.endSpan(s)
	a.end(nil)
	return entry, err
}

// compute does this member's part of the attempt and says so.
func (a *attempt) compute() error {
	e := a.e
	report := &ready{Step: e.step, Finite: true, Cover: e.cover, Audit: e.audit, Saved: e.saved}
	if err := a.giveFills(); err != nil {
		return err
	}
	part := a.forwardBackward
	if e.step == e.cfg.Hyper.Steps {
		part = a.evaluate
	}
	if err := part(report); err != nil {
		if over := a.check(); over != nil { // so that samples were not waited for, perhaps
			return over
		}
		return err
	}
	if err := e.dev.Sync(); err != nil { // what was given or measured by a device that has failed must not be committed
		return err
	}
	e.requestPause(report)
	b, err := cbor.Marshal(report)
	if err != nil {
		return err
	}
	e.at(PhaseReady, -1)
	e.computed = report.Samples
	if err := e.cfg.Comm.Ready(b); err != nil {
		return interrupted{err}
	}
	return nil
}

// forwardBackward computes the own microbatches' gradient and waits until the sums of what is held here are whole.
func (a *attempt) forwardBackward(report *ready) error {
	e := a.e
	order := e.cfg.Order(e.step)
	list := microbatches(len(order), e.cfg.Hyper.Microbatch)
	share := a.share(e.step, len(list))
	a.startSchedule(e.train)
	w, err := e.load(e.cfg.Train, order, list[share.First:share.Last])
	if err != nil {
		return err
	}
	w.first, w.report = share.First, report
	report.Max = make([]int16, len(e.layout.Tensors))
	for t := range report.Max {
		report.Max[t] = expZero
	}
	if err := a.runSchedule(e.train, w); err != nil {
		return err
	}
	if err := a.awaitSums(); err != nil {
		return err
	}
	if n := int64(len(w.list)); n > 0 {
		report.Cost = max(1, w.busy.Microseconds()/n)
	}
	a.measure(report)
	w.free(e.dev)
	return nil
}

// runSchedule computes every visit for the own microbatches, stage by stage (layered accumulation: Lamy-Poirier 2021, arXiv
// 2106.02679), with the next unit on its way while one is computed.
func (a *attempt) runSchedule(sched schedule, w *work) error {
	e := a.e
	for _, v := range sched.passes {
		if err := a.gather(sched, v.unit); err != nil {
			return err
		}
		if err := a.runPass(v, w, len(sched.passes) > len(e.stages)); err != nil {
			return err
		}
		if v.finish {
			if err := a.reduceScatter(v.unit, len(w.list)); err != nil {
				return err
			}
		}
		if v.release {
			e.release(v.unit)
		}
	}
	defer e.endSpan(e.startSpan(TraceWait, -1))
	return a.reclaim(&a.giving, 0)
}

// runPass computes one stage, forward or backward.
func (a *attempt) runPass(v pass, w *work, training bool) error {
	e := a.e
	phase, kind := PhaseForward, TraceForward
	if v.backward {
		phase, kind = PhaseBackward, TraceBackward
	}
	e.at(phase, v.unit)
	if len(w.list) == 0 {
		return a.check()
	}
	s := e.startSpan(kind, v.unit)
	if v.backward {
		a.backwardStage(v.stage, w)
	} else {
		a.forwardStage(v.stage, w, training)
	}
	err := e.dev.Sync()
	w.busy += e.endSpan(s)
	if e.checking { // a slow member may have to do all of a quick one's work
		e.cfg.Comm.Untimed()
	}
	if err != nil {
		return err
	}
	return a.check()
}
