package fsdp

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/fxamacker/cbor/v2"

	"shoal/kernel"
	"shoal/model"
)

// work is a member's part of one global batch.
type work struct {
	list   []*microbatch
	first  int           // index of list[0] among the global batch's microbatches
	busy   time.Duration // time spent computing
	report *ready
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

// load reads this member's microbatches and uploads them to the device.
func (e *Engine) load(data Dataset, order []int, list [][2]int) (*work, error) {
	e.cfg.Comm.SetPhase(phaseData, -1)
	defer e.endSpan(e.startSpan(TraceLoad, -1))
	for len(e.microbatches) < len(list) {
		e.microbatches = append(e.microbatches, &microbatch{})
	}
	e.loaded = work{list: e.microbatches[:len(list)]}
	b := &e.batch
	for i, mb := range list {
		if err := data.Read(order[mb[0]:mb[1]], b); err != nil {
			return nil, err
		}
		if e.step == e.cfg.Hyper.Steps { // evaluating
			e.cfg.Comm.Untimed()
		}
		model.EncodeBatch(e.cfg.Model, b)
		e.loaded.list[i].reset(model.UploadBatch(e.dev, b), b.Count(), len(e.stages))
	}
	return &e.loaded, nil
}

func (w *work) free(dev kernel.Device) {
	for _, m := range w.list {
		m.Free(dev)
	}
}

// tensors returns a stage's parameters as slices of its gathered unit. The result is valid until the next call.
func (e *Engine) tensors(stage int) []kernel.Buffer {
	u := e.units[e.stages[stage].Unit]
	e.params = e.params[:0]
	for _, t := range e.layout.stages[stage] {
		s := u.span(t)
		e.params = append(e.params, u.full.Slice(s.Off, s.N))
	}
	return e.params
}

// forwardStage runs a stage's forward pass on each microbatch, stopping early if the attempt ends. The last stage
// yields the losses.
func (a *attempt) forwardStage(stage int, w *work, training bool) {
	e := a.e
	p := e.tensors(stage)
	e.dev.Each(len(w.list), e.concurrency(e.elements(stage, false)), func(dev kernel.Device, j int) {
		if a.ctx.Err() == nil {
			e.forwardOne(dev, stage, w.list[j], p, training)
			if !training {
				e.cfg.Comm.Untimed()
			}
		}
	})
	if stage < len(e.stages)-1 || a.ctx.Err() != nil {
		return
	}
	for _, m := range w.list {
		q, ok := fixedLoss(m.loss[0])
		w.report.Loss += q
		w.report.Finite = w.report.Finite && ok
		w.report.Count += int64(m.labels)
		w.report.Samples += int64(m.N)
		w.report.Correct += m.correct
	}
}

// backwardStage computes a stage's gradients for each microbatch and adds them to the unit's local sum. It stops early
// if the attempt ends.
func (a *attempt) backwardStage(stage int, w *work) {
	e := a.e
	u := e.units[e.stages[stage].Unit]
	if u.work.None() {
		a.beginSum(u)
	}
	p, ids := e.tensors(stage), e.layout.stages[stage]
	maxima := e.dev.Alloc(kernel.GradientWork, kernel.F32, len(ids)*len(w.list))
	e.dev.Zero(maxima)
	one := func(dev kernel.Device, j int) {
		if a.ctx.Err() == nil {
			e.backwardOne(dev, stage, w.list[j], p, maxima.Slice(j*len(ids), len(ids)), w.first+j)
		}
	}
	most := e.concurrency(e.elements(stage, false))
	if !e.cfg.Hyper.Reduce.Exact() {
		most = 1 // the sum depends on the order
	}
	e.dev.Each(len(w.list), most, one)
	e.maxima = zeroed(e.maxima, maxima.Len)
	if e.dev.Download(kernel.Bytes(e.maxima), maxima) == nil {
		for i, x := range e.maxima {
			t := ids[i%len(ids)]
			w.report.Max[t] = max(w.report.Max[t], exponentOf(x))
		}
	}
	e.dev.Free(maxima)
}

// elements counts the elements of a stage's tensors. If trained is set, it skips frozen tensors.
func (e *Engine) elements(stage int, trained bool) (n int) {
	for _, t := range e.layout.stages[stage] {
		if s := e.units[e.stages[stage].Unit].span(t); !trained || !s.Frozen {
			n += s.N
		}
	}
	return n
}

// beginSum allocates the local sum: a unit's gradient, summed over this member's microbatches.
func (a *attempt) beginSum(u *unit) {
	e := a.e
	if a.shares[e.rank] == (Share{0, a.want}) && u.own.trained == u.Trained { // nobody else adds to it
		u.work = e.format.alone(e, u)
	}
	if u.added = !u.work.None(); u.added {
		return
	}
	u.work = e.dev.Alloc(kernel.GradientWork, e.format.dtype(), u.Trained)
	e.dev.Zero(u.work)
}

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
			w, err := e.load(e.cfg.Eval, order, part[s.First:s.Last])
			if err != nil {
				return err
			}
			w.report = report
			if err := a.runSchedule(e.eval, w); err != nil {
				return err
			}
			w.free(e.dev)
		}
	}
	if err := a.export(); err != nil {
		return err
	}
	if err := a.awaitSums(); err != nil { // fills
		return err
	}
	if e.cfg.Stats != nil {
		report.Stats = e.cfg.Stats(e.res)
	}
	return nil
}

// measure adds what the leader needs to the report: the squares and microbatch counts of the sums owned here, and how
// long the gradients took to travel.
func (a *attempt) measure(report *ready) {
	e := a.e
	report.Squares = make([]u128, len(e.layout.Tensors))
	var parts []part
	for i, u := range e.units {
		report.Counts = append(report.Counts, -1)
		if u.own.trained > 0 {
			report.Counts[i] = a.units[i].counted
		}
		u.own.each(&u.UnitLayout, func(s Span, _, n, at int) {
			if !s.Frozen {
				parts = append(parts, part{s.Tensor, u.own.acc[at : at+n]})
			}
		})
	}
	e.format.measure(e, report, parts)
	report.NaNFrom, report.Diverged = a.nanFrom, e.checking && e.diverged()
	a.mu.Lock()
	report.Arrived = slices.Clone(a.arrived)
	a.mu.Unlock()
	if c, ok := e.cfg.Comm.(TimedComm); ok {
		for _, took := range c.InFlight() {
			report.Sent = append(report.Sent, took.Microseconds())
		}
	}
}

// update applies AdamW to every range held here. This makes unsharded copies of the parameters stale.
func (e *Engine) update(o *Outcome) error {
	before := e.watch.turn(&e.watch.times.Update, e.now())
	defer func() { e.watch.turn(before, e.now()) }()
	for i, u := range e.units {
		e.at(PhaseUpdate, i)
		s := e.startSpan(TraceUpdate, i)
		u.fresh = false
		for _, h := range u.holdings() {
			e.updateHolding(o, u, h)
		}
		for _, f := range u.fills {
			e.updateHolding(o, u, f.h)
		}
		e.endSpan(s)
	}
	return e.dev.Sync()
}

func (e *Engine) updateHolding(o *Outcome, u *unit, h *holding) {
	if h.trained == 0 {
		return
	}
	hyper := e.cfg.Hyper
	q := e.onDevice(h.acc)
	h.each(&u.UnitLayout, func(s Span, _, n, at int) {
		if s.Frozen {
			return
		}
		a := kernel.AdamW{LR: o.LR, Beta1: float32(hyper.Beta1), Beta2: float32(hyper.Beta2), Eps: float32(hyper.Eps),
			C1: o.C1, C2: o.C2}
		a.Scale = e.format.factor(o, s.Tensor)
		if s.Param.Decay {
			a.Decay = o.Decay
		}
		e.dev.AdamW(h.p.Slice(at, n), h.m.Slice(at, n), h.v.Slice(at, n), q.Slice(at, n), a)
	})
	e.dev.Free(q)
}
