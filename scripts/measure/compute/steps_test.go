package compute

import (
	"testing"
	"time"

	"shoal/kernel/cpu"
	"shoal/model"
	"shoal/model/vit"
	"shoal/scripts/internal/trainer"
)

// A turn adds to the time recorded for products and attention.
func TestClocked(t *testing.T) {
	m, err := vit.New(vit.Config{Image: 6, Patch: 3, Channels: 1, Dim: 4, Depth: 1, Heads: 2, Classes: 3})
	if err != nil {
		t.Fatal(err)
	}
	dev, err := cpu.New(cpu.Config{Threads: 1})
	if err != nil {
		t.Fatal(err)
	}
	d := &clocked{Device: dev}
	tr, err := trainer.New(m, trainer.NewSamples(m.Sample(), 2, 3), 2, d)
	if err != nil {
		t.Fatal(err)
	}
	defer tr.Close()
	products := d.products
	if _, err := tr.Turn(time.Millisecond); err != nil {
		t.Fatal(err)
	}
	if d.products <= products || d.attention <= 0 {
		t.Errorf("%v in products, before the turn %v; %v in attention", d.products, products, d.attention)
	}
}

// All compared models are valid.
func TestModels(t *testing.T) {
	for _, s := range steps(1) {
		m, classes, err := s.model()
		if err != nil || classes < 2 || model.Validate(m) != nil {
			t.Errorf("%s %s: %v", s.Name, s.Shape, err)
		}
	}
}
