package fsdp

import (
	"slices"

	"shoal/kernel"
	"shoal/model"
)

// microbatch is the state of one of this member's microbatches. Several may be computed concurrently.
type microbatch struct {
	model.DeviceBatch
	labels int             // number of labels that are not ignored
	inputs []kernel.Buffer // by stage
	kept   []*model.Ctx    // by stage; nil where it will be recomputed
	dy     kernel.Buffer   // gradient of the output of the next stage in the backward pass

	loss    [1]float32 // sum over labels
	correct int64      // labels that the model predicted; in evaluation only

	grads  []kernel.Buffer // the current stage's parameter gradients
	unused []*model.Ctx
}

// reset prepares m for reuse with new samples.
func (m *microbatch) reset(b model.DeviceBatch, labels, stages int) {
	*m = microbatch{DeviceBatch: b, labels: labels, inputs: zeroed(m.inputs, stages), kept: zeroed(m.kept, stages),
		grads: m.grads, unused: m.unused}
}

// zeroed returns a slice of n zeros, reusing s if it is large enough.
func zeroed[T any](s []T, n int) []T {
	s = slices.Grow(s[:0], n)[:n]
	clear(s)
	return s
}

// context returns a Ctx for one stage, reusing one from m.unused if possible.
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

// forget frees the activations that c has kept and makes c available for reuse.
func (m *microbatch) forget(c *model.Ctx) {
	c.Drop()
	m.unused = append(m.unused, c)
}

// forwardOne runs a stage's forward pass on one microbatch, with parameters p.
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

// backwardOne runs a stage's backward pass on one microbatch, with parameters p. format.collect then quantizes each
// gradient and adds it to the unit's local sum. maxima receives each gradient's largest magnitude. number is the index
// of m in the global batch.
func (e *Engine) backwardOne(dev kernel.Device, stage int, m *microbatch, p []kernel.Buffer,
	maxima kernel.Buffer, number int) {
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

// backward computes a stage's gradients into m.grads. It first recomputes the activations if they were not kept.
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
