package fsdp

import (
	"slices"

	"shoal/kernel"
	"shoal/model"
)

// microbatch is one that this member computes. Several are computed at the same time.
type microbatch struct {
	model.DeviceBatch
	labels int             // that are not ignored
	inputs []kernel.Buffer // of each stage
	kept   []*model.Ctx    // by stage; nil where it will be recomputed
	dy     kernel.Buffer   // gradient with respect to what the stage returned that comes next in the backward pass

	loss    [1]float32 // sum over labels
	correct int64      // labels that the model predicted; in evaluation only

	grads  []kernel.Buffer // of the stage that is computed
	unused []*model.Ctx
}

// reset makes m another one, for a model with so many stages.
func (m *microbatch) reset(b model.DeviceBatch, labels, stages int) {
	*m = microbatch{DeviceBatch: b, labels: labels, inputs: zeroed(m.inputs, stages), kept: zeroed(m.kept, stages),
		grads: m.grads, unused: m.unused}
}

// zeroed is n zeros, in the memory of s if that is enough.
func zeroed[T any](s []T, n int) []T {
	s = slices.Grow(s[:0], n)[:n]
	clear(s)
	return s
}

// context is one for a stage, which goes back to m.unused once it is dropped.
func (m *microbatch) context(dev kernel.Device) *model.Ctx {
	n := len(m.unused)
	if n == 0 {
		return model.NewCtx(dev, m.DeviceBatch)
	}
	c := m.unused[n-1]
	m.unused = m.unused[:n-1]
	c.On(dev)
	c.Reset(m.DeviceBatch)
	return c
}

// forget frees what c has kept.
func (m *microbatch) forget(c *model.Ctx) {
	c.Drop()
	m.unused = append(m.unused, c)
}

// forwardOne computes a stage with parameters p for m.
func (e *Engine) forwardOne(dev kernel.Device, stage int, m *microbatch, p []kernel.Buffer, training bool) {
	x, c := m.inputs[stage], m.context(dev)
	c.KeepAll = training && e.cfg.Recompute == RecomputeNever
	y := e.stages[stage].Layer.Forward(c, p, x)
	c.EndCall()
	if stage < len(e.stages)-1 {
		m.inputs[stage+1] = y
	} else {
		m.addLoss(dev, y)
	}
	switch {
	case !training:
		m.countCorrect(dev, c.Predictions())
		m.forget(c)
		dev.Free(x)
	case e.cfg.Recompute == RecomputeAlways,
		e.cfg.Recompute == RecomputeAuto && dev.Meter().Live(kernel.Activations) > e.cfg.ActivationBudget:
		m.forget(c)
	default:
		m.kept[stage] = c
	}
}

// addLoss adds up and frees the losses.
func (m *microbatch) addLoss(dev kernel.Device, losses kernel.Buffer) {
	sum := dev.Alloc(kernel.Activations, kernel.F32, 1)
	dev.Sum(sum, losses)
	_ = dev.Download(kernel.Bytes(m.loss[:]), sum) // Sync tells
	dev.Free(sum)
	dev.Free(losses)
}

// countCorrect counts the labels that the model predicted, if it is one that predicts.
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

// backwardOne computes the gradients of a stage with parameters p for m, the number-th microbatch of the global batch, and adds them to
// the unit's. maxima gets the largest element of each.
func (e *Engine) backwardOne(dev kernel.Device, stage int, m *microbatch, p []kernel.Buffer, maxima kernel.Buffer, number int) {
	u, ids := e.units[e.stages[stage].Unit], e.layout.stages[stage]
	all := dev.Alloc(kernel.GradientWork, kernel.F32, e.elements(stage, true))
	m.grads = zeroed(m.grads, len(ids)) // zero Buffers for frozen tensors
	at := 0
	for i, t := range ids {
		if s := u.span(t); !s.Frozen {
			m.grads[i] = all.Slice(at, s.N)
			at += s.N
		}
	}
	m.backward(dev, e.stages[stage].Layer, stage, p)
	for i, t := range ids {
		g := m.grads[i]
		if g.None() {
			continue
		}
		dev.MaxAbs(maxima.Slice(i, 1), g)
		s := u.span(t)
		e.adding[t].Lock()
		e.format.collect(dev, u.work.Slice(s.Off, s.N), g, summand{s.Param.Name, e.exps[t], e.step, stage, number})
		e.adding[t].Unlock()
	}
	dev.Free(all)
}

// backward computes the gradients of a stage for m.
func (m *microbatch) backward(dev kernel.Device, layer model.Layer, stage int, p []kernel.Buffer) {
	x, c := m.inputs[stage], m.kept[stage]
	if c == nil {
		c = m.context(dev)
		dev.Free(layer.Forward(c, p, x))
		c.EndCall()
	}
	c.On(dev)
	if slices.ContainsFunc(m.grads, kernel.Buffer.None) {
		c.AllowFrozen()
	}
	dx := layer.Backward(c, p, m.grads, x, m.dy)
	c.EndCall()
	m.forget(c)
	m.kept[stage] = nil
	dev.Free(m.dy)
	dev.Free(x)
	m.dy = dx
}
