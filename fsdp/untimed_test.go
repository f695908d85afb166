package fsdp

import (
	"sync/atomic"
	"testing"

	"shoal/model"
)

// patient counts calls to Untimed.
type patient struct {
	Comm
	asked *atomic.Int64
}

func (p patient) Untimed() { p.asked.Add(1) }

// A member calls Untimed during work outside a step, and only then.
func TestUntimed(t *testing.T) {
	for _, x := range []struct {
		name   string
		change func(c *Config)
		want   bool
	}{
		{"steps", func(*Config) {}, false},
		{"evaluation", func(c *Config) { c.Eval = c.Train }, true},
		{"final model", func(c *Config) { c.Export = func(model.Param, []float32) error { return nil } }, true},
		{"checkpoint", func(c *Config) { c.Saver, c.SaveEvery = newMemory(), 2 }, true},
	} {
		s := base(t)
		s.weights, s.exporting = []int64{1, 1}, true
		s.work = []int64{1, 1} // with measured costs, a busy machine may leave one member without work
		asked := make([]atomic.Int64, 2)
		s.change = func(rank int, c *Config) {
			c.Eval, c.SaveEvery = nil, 0
			x.change(c)
			c.Comm = patient{c.Comm, &asked[rank]}
		}
		s.mustRun(t)
		for rank := range asked {
			if n := asked[rank].Load(); n > 0 != x.want {
				t.Errorf("%s: rank %d asked %d times", x.name, rank, n)
			}
		}
	}
}
