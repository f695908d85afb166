package fsdp

import (
	"shoal/kernel"
	"shoal/model"
)

// forward runs the forward pass: it gathers each stage's unit, computes the stage and releases the unit. All
// microbatches go through a stage before any goes through the next, so they share one gather (layered accumulation:
// Lamy-Poirier 2021, arXiv 2106.02679).
func (a *attempt) forward(sched schedule, w *work) error {
	e := a.e
	training := len(sched.backward()) > 0
	for _, p := range sched.forward() {
		if err := a.gather(sched, p.unit); err != nil {
			return err
		}
		e.at(PhaseForward, p.unit)
		compute := func() error { return a.forwardStage(p.stage, w, training) }
		if err := a.runPass(TraceForward, p.unit, w, compute); err != nil {
			return err
		}
		if p.release {
			e.release(p.unit)
		}
	}
	return nil
}

// forwardStage runs a stage's forward pass on each microbatch, stopping early if the attempt ends. The last stage
// yields the losses.
func (a *attempt) forwardStage(stage int, w *work, training bool) error {
	e := a.e
	if training && e.fused(stage) != nil {
		return nil
	}
	return e.withTensors(stage, func(p []kernel.Buffer) {
		most := min(e.concurrency(e.elements(stage, false)), w.abreast())
		e.dev.Each(len(w.list), most, func(dev kernel.Device, j int) {
			if a.ctx.Err() == nil {
				e.forwardOne(dev, stage, w, w.list[j], p, training)
				if !training {
					e.peers.Untimed()
				}
			}
		})
		if stage == len(e.stages)-1 && a.ctx.Err() == nil {
			w.reportLosses()
		}
	})
}

// fused returns a stage's layer if it yields the losses in the backward pass, and nil otherwise.
func (e *Engine) fused(stage int) model.FusedLayer {
	if stage < len(e.stages)-1 {
		return nil
	}
	layer, _ := e.stages[stage].Layer.(model.FusedLayer)
	return layer
}

// reportLosses adds the results of the last stage to the report.
func (w *work) reportLosses() {
	for _, m := range w.list {
		q, ok := fixedLoss(m.loss[0])
		w.report.Loss += q
		w.report.Finite = w.report.Finite && ok
		w.report.Count += int64(m.labels)
		w.report.Samples += int64(m.N)
		w.report.Correct += m.correct
	}
}

// forwardOne runs a stage's forward pass on one microbatch, with parameters p.
func (e *Engine) forwardOne(dev kernel.Device, stage int, w *work, m *microbatch, p []kernel.Buffer, training bool) {
	x, c := m.inputs[stage], m.context(dev)
	c.KeepAll = training && stage >= e.lowest && e.cfg.Recompute == RecomputeNever
	y := e.stages[stage].Layer.Forward(c, p, x)
	c.EndCall()
	var toCome int64 // the inputs of later stages, which stay in any case; they are taken to be like y
	if stage < len(e.stages)-1 {
		m.inputs[stage+1] = y
		toCome = 4 * int64(y.Len) * int64(len(e.stages)-2-stage) * w.labels / int64(max(1, m.Labels.Len))
	} else {
		m.addLoss(dev, y)
	}
	switch {
	case !training:
		m.countCorrect(dev, c.Predictions())
		fallthrough
	case stage < e.lowest:
		m.forget(c)
		dev.Free(x)
	case e.cfg.Recompute == RecomputeAlways,
		e.cfg.Recompute == RecomputeAuto && dev.Meter().Live(kernel.Activations)+toCome > e.cfg.ActivationBudget:
		m.forget(c)
	default:
		m.kept[stage] = c
	}
}

// addLoss sums losses into m.loss and frees the buffer.
func (m *microbatch) addLoss(dev kernel.Device, losses kernel.Buffer) {
	sum := dev.Alloc(kernel.Activations, kernel.F32, 1)
	dev.Sum(sum, losses)
	_ = dev.Download(kernel.Bytes(m.loss[:]), sum) // Sync reports the error
	dev.Free(sum)
	dev.Free(losses)
}

// countCorrect counts the labels predicted correctly, if the model makes predictions.
func (m *microbatch) countCorrect(dev kernel.Device, predicted kernel.Buffer) {
	if predicted.None() || predicted.Len != m.Labels.Len {
		return
	}
	got, want := make([]int32, predicted.Len), make([]int32, predicted.Len)
	if dev.Download(kernel.Bytes(got), predicted) != nil || dev.Download(kernel.Bytes(want), m.Labels) != nil {
		return
	}
	for i := range got {
		if got[i] == want[i] {
			m.correct++
		}
	}
}
