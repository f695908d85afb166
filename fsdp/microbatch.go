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
	number int             // among the global batch's microbatches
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
func (m *microbatch) reset(b model.DeviceBatch, number, labels, stages int) {
	*m = microbatch{DeviceBatch: b, number: number, labels: labels, inputs: zeroed(m.inputs, stages),
		kept: zeroed(m.kept, stages), grads: m.grads, unused: m.unused}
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
	labels int64         // in all of them, with the ignored ones
	busy   time.Duration // time spent computing
	report *ready
}

// load reads this member's share of all microbatches and uploads it to the device. Results will go into report.
func (e *Engine) load(data Dataset, order []int, all [][2]int, dealt *dealing, report *ready) (*work, error) {
	share := dealt.shares[e.rank]
	n := share.Last - share.First
	e.peers.SetPhase(phaseData, -1)
	defer e.endSpan(e.startSpan(TraceLoad, -1))
	for len(e.microbatches) < n {
		e.microbatches = append(e.microbatches, &microbatch{})
	}
	e.loaded = work{list: e.microbatches[:n], report: report}
	b := &e.batch
	for i, m := range e.loaded.list {
		number := dealt.number(share.First + i)
		if err := data.Read(order[all[number][0]:all[number][1]], b); err != nil {
			return nil, err
		}
		if !e.trains() {
			e.peers.Untimed()
		}
		model.EncodeBatch(e.cfg.Model, b)
		m.reset(model.UploadBatch(e.dev, b), number, b.Count(), len(e.stages))
		e.loaded.labels += int64(m.Labels.Len)
	}
	return &e.loaded, nil
}

func (w *work) free(dev kernel.Device) {
	for _, m := range w.list {
		m.Free(dev)
	}
}

// cost returns the microseconds of computing per microbatch of MeanSize, or 0 if there were no microbatches.
func (w *work) cost(load int64) int64 {
	if len(w.list) == 0 {
		return 0
	}
	return max(1, costOf(w.busy.Microseconds(), load))
}

// abreast returns how many of the microbatches may be computed side by side, each on a part of the cores. If they
// differ much, the other parts would wait for the longest, so each part must get twice its tokens.
func (w *work) abreast() int {
	total, longest := 0, 0
	for _, m := range w.list {
		total, longest = total+m.Tokens.Len, max(longest, m.Tokens.Len)
	}
	if 2*longest*len(w.list) <= 3*total {
		return max(1, len(w.list))
	}
	return max(1, total/(2*longest))
}
