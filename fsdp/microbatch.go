package fsdp

import (
	"slices"
	"time"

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

// work is a member's part of one global batch.
type work struct {
	list   []*microbatch
	first  int           // index of list[0] among the global batch's microbatches
	busy   time.Duration // time spent computing
	report *ready
}

// load reads this member's share of all microbatches and uploads it to the device. Results will go into report.
func (e *Engine) load(data Dataset, order []int, all [][2]int, share Share, report *ready) (*work, error) {
	list := all[share.First:share.Last]
	e.peers.SetPhase(phaseData, -1)
	defer e.endSpan(e.startSpan(TraceLoad, -1))
	for len(e.microbatches) < len(list) {
		e.microbatches = append(e.microbatches, &microbatch{})
	}
	e.loaded = work{list: e.microbatches[:len(list)], first: share.First, report: report}
	b := &e.batch
	for i, mb := range list {
		if err := data.Read(order[mb[0]:mb[1]], b); err != nil {
			return nil, err
		}
		if !e.trains() {
			e.peers.Untimed()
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

// cost returns the microseconds of computing per microbatch, or 0 if there were no microbatches.
func (w *work) cost() int64 {
	if len(w.list) == 0 {
		return 0
	}
	return max(1, w.busy.Microseconds()/int64(len(w.list)))
}
