package golden

import (
	"shoal/kernel"
	"shoal/model"
	"shoal/model/modeltest"
)

// Logits runs m with r's parameters. It returns a language model's Logits, or what a classifier passes to Predict.
func Logits(dev kernel.Device, m model.Model, r *modeltest.Runner, b *model.Batch) kernel.Buffer {
	spy := &predictSpy{Device: dev}
	c := model.NewCtx(spy, model.UploadBatch(dev, b))
	var x kernel.Buffer
	for i, s := range m.Stages() {
		p := make([]kernel.Buffer, len(s.Params))
		for k, name := range s.Params {
			p[k] = r.Param(name)
		}
		if lm, ok := m.(model.LanguageModel); ok && i == len(m.Stages())-1 {
			return lm.Logits(c, p, x)
		}
		x = s.Layer.Forward(c, p, x)
		c.EndCall()
		c.Drop()
	}
	return spy.logits
}

// predictSpy copies what Argmax sees.
type predictSpy struct {
	kernel.Device
	logits kernel.Buffer
}

func (s *predictSpy) Argmax(idx, x kernel.Buffer, rows, cols int) {
	s.logits = s.Alloc(kernel.Other, kernel.F32, rows*cols)
	s.Copy(s.logits, x)
	s.Device.Argmax(idx, x, rows, cols)
}
