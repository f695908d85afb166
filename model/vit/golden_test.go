package vit_test

import (
	"testing"

	"shoal/internal/testing/golden"
	"shoal/kernel"
	"shoal/model"
	"shoal/model/vit"
)

// own holds the vit-specific fields of a golden file. See scripts/goldens/vit.py.
type own struct {
	Config vit.Config
	Labels []int32
	Losses []float32
}

// tolerance of logits, losses and gradients against PyTorch, relative to the tensor's norm.
const tolerance = 1e-5

// batches returns the encoded batch of a step.
type batches func(step int) *model.Batch

// eachGolden runs f on every golden and device.
func eachGolden(t *testing.T, f func(*testing.T, *golden.File, *own, *vit.Model, kernel.Device, batches)) {
	for _, name := range []string{"small", "odd"} {
		t.Run(name, func(t *testing.T) {
			o := &own{}
			g := golden.Load(t, "testdata/"+name, o)
			m, err := vit.New(o.Config)
			if err != nil {
				t.Fatal(err)
			}
			n := g.Batch * m.Sample().Floats
			batch := func(step int) *model.Batch {
				b := &model.Batch{N: g.Batch,
					Floats: g.Values["images"][step*n : (step+1)*n],
					Labels: o.Labels[step*g.Batch : (step+1)*g.Batch]}
				model.EncodeBatch(m, b)
				return b
			}
			golden.EachDevice(t, func(t *testing.T, dev kernel.Device) { f(t, g, o, m, dev, batch) })
		})
	}
}

func TestGoldenLossAndGradients(t *testing.T) {
	eachGolden(t, func(t *testing.T, g *golden.File, o *own, m *vit.Model, dev kernel.Device, batch batches) {
		r := g.Start(t, dev, m)
		losses, err := r.Run(model.UploadBatch(dev, batch(0)), false)
		if err != nil {
			t.Fatal(err)
		}
		golden.Near(t, "losses", golden.Floats(t, dev, losses), o.Losses, tolerance)
		for _, p := range golden.Params(m) {
			golden.Near(t, "gradient of "+p.Name, golden.Floats(t, dev, r.Grad(p.Name)), g.Values["grad/"+p.Name], tolerance)
		}
	})
}

func TestGoldenLogits(t *testing.T) {
	eachGolden(t, func(t *testing.T, g *golden.File, o *own, m *vit.Model, dev kernel.Device, batch batches) {
		got := golden.Logits(dev, m, g.Start(t, dev, m), batch(0))
		golden.Near(t, "logits", golden.Floats(t, dev, got), g.Values["logits"], tolerance)
	})
}

func TestGoldenAdamW(t *testing.T) {
	eachGolden(t, func(t *testing.T, g *golden.File, o *own, m *vit.Model, dev kernel.Device, batch batches) {
		g.Train(t, dev, m, batch)
	})
}
