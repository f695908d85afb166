package fsdp

import (
	"cmp"
	"context"
	"errors"

	"github.com/fxamacker/cbor/v2"
)

// This file drives the training step. Read it from top to bottom. Each attempt at a step has three parts:
//
//	compute   forward, backward and reduce; changes no parameters and yields a report
//	decide    the leader turns all members' reports into a log entry (decide.go)
//	apply     every member applies that entry; a Commit updates the parameters (apply.go, update.go)
//
// Only the decision involves the log. Solo (solo.go) runs the same three parts but decides for itself.

// Run trains until the run is done. It returns early if the others continue without this member (ErrLeft), the run
// rolls back to a checkpoint (ErrRestored), ctx is cancelled, or something fails.
func (e *Engine) Run(ctx context.Context) (*Result, error) {
	start := e.now()
	e.startTiming(start)
	if !e.cfg.KeepState {
		defer context.AfterFunc(ctx, func() { e.dev.Cancel(context.Cause(ctx)) })()
	}
	for {
		step, evaluates, began := e.step, e.evaluates(), e.now()
		times := e.watch.total(began)
		entry, err := e.runAttempt(ctx)
		if err != nil {
			return nil, err
		}
		if done, err := e.apply(entry); err != nil {
			if errors.Is(err, ErrLeft) {
				return e.res, err
			}
			e.torn = err
			return nil, err
		} else if done {
			return e.res, nil
		}
		if evaluates {
			e.timeEvaluation(began, times)
		} else if e.step > step {
			e.timeStep(e.now(), start)
		}
	}
}

// runAttempt computes one attempt and returns the log entry that ends it. That entry may arrive at any moment, for
// example when a member dies. The unfinished work is then dropped.
func (e *Engine) runAttempt(ctx context.Context) (Entry, error) {
	a, err := e.begin(ctx, e.wanted())
	if err != nil {
		return Entry{}, err
	}
	var report *ready
	if err = a.check(); err == nil {
		report, err = a.compute()
	}
	if err == nil {
		err = e.sendReady(report)
	}
	if err != nil {
		a.end(err)
		if !errors.As(err, &interrupted{}) {
			return Entry{}, err
		}
		if e.mustPause() {
			return e.pause(ctx)
		}
		if e.mustDrop() {
			return e.drop(ctx)
		}
	}
	entry, err := e.awaitDecision(ctx)
	a.end(nil) // only now, because backups may be reading this member's sums until the decision
	return entry, err
}

// wanted returns the number of microbatches whose gradients the current attempt sums.
func (e *Engine) wanted() int {
	if !e.trains() {
		return 0
	}
	return e.decider.microbatches(e.step)
}

// compute does this member's part of an attempt and returns its report. An attempt trains, evaluates or ends the run.
func (a *attempt) compute() (*ready, error) {
	e := a.e
	report := &ready{Step: e.step, Finite: true, Cover: e.cover, Audit: e.audit, Saved: e.saved}
	if err := a.giveFills(); err != nil {
		return nil, err
	}
	if err := a.keepBase(); err != nil {
		return nil, cmp.Or(a.check(), err)
	}
	part := a.train
	if a.flow != nil {
		part = a.trainLegs // pipeline.go
	}
	if e.evaluates() {
		part = a.evaluateAndShow // evaluate.go, preview.go
	} else if e.step == e.cfg.Hyper.Steps {
		part = a.finish
	}
	if err := part(report); err != nil {
		// If the attempt is over, err may be a mere consequence, such as a cancelled read of samples.
		return nil, cmp.Or(a.check(), err)
	}
	if err := e.dev.Sync(); err != nil { // results from a failed device must not be committed
		return nil, err
	}
	if e.computed = report.Samples; a.flow != nil && e.trains() && a.flow.has(e.rank) {
		e.computed = int64(e.decider.BatchSize(e.step)) // the report has them only from the last leg
	}
	return report, nil
}

// train computes the gradient of this member's microbatches and reduces it with the other members' gradients.
func (a *attempt) train(report *ready) error {
	e := a.e
	order := e.cfg.Order(e.step)
	list := microbatches(len(order), e.cfg.Hyper.Microbatch)
	a.startSchedule(e.train, a.shares)
	w, err := e.load(e.cfg.Train, order, list, &a.dealing, report)
	if err != nil {
		return err
	}
	if err := a.forward(e.train, w); err != nil { // forward.go
		return err
	}
	if err := a.backward(e.train, w); err != nil { // backward.go
		return err
	}
	if err := a.finishSchedule(); err != nil {
		return err
	}
	if err := a.awaitSums(); err != nil { // reduce.go
		return err
	}
	a.measure(report)
	report.Cost = w.cost(a.loads[e.rank])
	w.free(e.dev)
	return nil
}

// finish follows the last step. It hands over the model and this member's row of the run's report.
func (a *attempt) finish(report *ready) error {
	e := a.e
	if !e.cfg.Hyper.EvaluatesAfter(e.step) {
		if err := a.evaluate(report); err != nil {
			return err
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

// sendReady sends this member's report to the leader.
func (e *Engine) sendReady(report *ready) error {
	e.requestPause(report)
	e.addWishes(report)
	b, err := cbor.Marshal(report)
	if err != nil {
		return err
	}
	e.at(PhaseReady, -1)
	if err := e.cfg.Comm.Ready(b); err != nil {
		return interrupted{err}
	}
	return nil
}

// awaitDecision waits for the log entry that ends the attempt.
func (e *Engine) awaitDecision(ctx context.Context) (Entry, error) {
	s := e.startSpan(TraceCommit, -1)
	entry, err := e.cfg.Comm.Next(ctx)
	e.decidedAt = s.start + e.endSpan(s)
	return entry, err
}
