package fsdp

import (
	"slices"

	"shoal/kernel"
	"shoal/model"
)

// backward runs the backward pass, from the last stage to the first. As soon as a unit's gradient is complete, it is
// sent to the unit's owners, and travels while the next stage is computed.
func (a *attempt) backward(sched schedule, w *work) error {
	e := a.e
	w.report.Max = zeroExponents(len(e.layout.Tensors))
	for _, p := range sched.backward() {
		if err := a.gather(sched, p.unit); err != nil {
			return err
		}
		e.at(PhaseBackward, p.unit)
		if err := a.runPass(TraceBackward, p.unit, w, func() error { return a.backwardStage(p.stage, w) }); err != nil {
			return err
		}
		if p.finish {
			if err := a.reduceScatter(p.unit, len(w.list)); err != nil {
				return err
			}
		}
		if p.release {
			e.release(p.unit)
		}
	}
	return nil
}

// backwardStage computes a stage's gradients for each microbatch and adds them to the unit's local sum. It stops early
// if the attempt ends.
func (a *attempt) backwardStage(stage int, w *work) error {
	e := a.e
	if stage < e.lowest {
		for _, m := range w.list {
			e.dev.Free(m.dy)
			m.dy = kernel.Buffer{}
		}
		return nil
	}
	if u := e.units[e.stages[stage].Unit]; u.work.None() {
		a.beginSum(u)
	}
	return e.withTensors(stage, func(p []kernel.Buffer) { a.backwardAll(stage, w, p) })
}

// backwardAll runs backwardOne on each microbatch, and reports the gradients' magnitudes.
func (a *attempt) backwardAll(stage int, w *work, p []kernel.Buffer) {
	e := a.e
	ids := e.layout.stages[stage]
	maxima := e.dev.Alloc(kernel.GradientWork, kernel.F32, len(ids)*len(w.list))
	e.dev.Zero(maxima)
	one := func(dev kernel.Device, j int) {
		if a.ctx.Err() == nil {
			e.backwardOne(dev, stage, w.list[j], p, maxima.Slice(j*len(ids), len(ids)))
		}
	}
	most := min(e.concurrency(e.elements(stage, false)), w.abreast())
	if !e.cfg.Hyper.Reduce.Exact() {
		most = 1 // the sum depends on the order
	}
	e.dev.Each(len(w.list), most, one)
	if e.fused(stage) != nil && a.ctx.Err() == nil {
		w.reportLosses()
	}
	e.maxima = zeroed(e.maxima, maxima.Len)
	if e.dev.Download(kernel.Bytes(e.maxima), maxima) == nil {
		for i, x := range e.maxima {
			t := ids[i%len(ids)]
			w.report.Max[t] = max(w.report.Max[t], exponentOf(x))
		}
	}
	e.dev.Free(maxima)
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

// backwardOne runs a stage's backward pass on one microbatch, with parameters p. format.collect then quantizes each
// gradient and adds it to the unit's local sum. maxima receives each gradient's largest magnitude.
func (e *Engine) backwardOne(dev kernel.Device, stage int, m *microbatch, p []kernel.Buffer, maxima kernel.Buffer) {
	u, ids := e.units[e.stages[stage].Unit], e.layout.stages[stage]
	sunk, whole := e.sunk[stage], e.elements(stage, true)
	if sunk >= 0 {
		whole -= u.span(sunk).N
	}
	all := dev.Alloc(kernel.GradientWork, kernel.F32, whole)
	m.grads = zeroed(m.grads, len(p)) // zero Buffers for frozen and base tensors
	grads, at := m.grads[len(p)-len(ids):], 0
	for i, t := range ids {
		if s := u.span(t); t == sunk {
			slice := func(g kernel.Buffer, off int) { e.collect(dev, stage, m, t, g, off) }
			grads[i] = kernel.Buffer{Mem: &sink{dev, s.N, maxima.Slice(i, 1), slice}, Len: s.N}
		} else if !s.Frozen {
			grads[i] = all.Slice(at, s.N)
			at += s.N
		}
	}
	if layer := e.fused(stage); layer != nil {
		m.forwardBackward(dev, layer, stage, p)
	} else {
		m.backward(dev, e.stages[stage].Layer, stage, p)
	}
	for i, t := range ids {
		if g := grads[i]; !g.None() && t != sunk {
			dev.MaxAbs(maxima.Slice(i, 1), g)
			e.collect(dev, stage, m, t, g, 0)
		}
	}
	dev.Free(all)
}

// collect adds g, which is tensor t's gradient from element off on, to the local sum.
func (e *Engine) collect(dev kernel.Device, stage int, m *microbatch, t int, g kernel.Buffer, off int) {
	u := e.units[e.stages[stage].Unit]
	s := u.span(t)
	e.adding[t].Lock()
	defer e.adding[t].Unlock()
	e.format.collect(dev, u.work.Slice(s.Off+off, g.Len), g,
		summand{s.Param.Name, e.exps[t], e.step, stage, m.number, off})
}

// backward computes a stage's gradients into m.grads. It first recomputes the activations if they were not kept.
func (m *microbatch) backward(dev kernel.Device, layer model.Layer, stage int, p []kernel.Buffer) {
	x, c := m.inputs[stage], m.kept[stage]
	if c == nil {
		c = m.context(dev)
		c.Again = true
		dev.Free(layer.Forward(c, p, x))
		c.EndCall()
	}
	c.On(dev)
	m.allowFrozen(c)
	dx := layer.Backward(c, p, m.grads, x, m.dy)
	c.EndCall()
	m.forget(c)
	m.kept[stage] = nil
	dev.Free(m.dy)
	dev.Free(x)
	m.dy = dx
}

// forwardBackward computes the losses of a fused last stage into m.loss, and its gradients into m.grads.
func (m *microbatch) forwardBackward(dev kernel.Device, layer model.FusedLayer, stage int, p []kernel.Buffer) {
	x, c := m.inputs[stage], m.context(dev)
	m.allowFrozen(c)
	losses, dx := layer.ForwardBackward(c, p, m.grads, x)
	c.EndCall()
	m.forget(c)
	m.addLoss(dev, losses)
	dev.Free(x)
	m.dy = dx
}

// allowFrozen prepares c for the frozen tensors in m.grads, if there are any.
func (m *microbatch) allowFrozen(c *model.Ctx) {
	if slices.ContainsFunc(m.grads, kernel.Buffer.None) {
		c.AllowFrozen()
	}
}
