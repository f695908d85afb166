package fsdp

import (
	"fmt"

	"shoal/kernel"
	"shoal/model"
)

// Base supplies the tensors of model.Stage.Base. They are data, not state: every member has all of them, so they are
// never gathered, backed up or saved.
type Base interface {
	// Open returns a tensor as float32 on the engine's device, where it may be followed by padding. The engine frees it
	// after one pass of one stage. The weight of a linear layer may be kernel.Compact instead, if the device takes that,
	// and an embedding or head may be a model.Table.
	Open(t model.BaseTensor) (kernel.Buffer, error)
}

// withTensors calls f with a stage's base tensors, followed by its parameters as slices of its gathered unit.
func (e *Engine) withTensors(stage int, f func(p []kernel.Buffer)) error {
	st := e.stages[stage]
	open := func(t model.BaseTensor) (kernel.Buffer, error) { return e.cfg.Base.Open(t) }
	err := model.WithBase(e.dev, st, open, e.params[:0], func(p []kernel.Buffer) {
		u := e.units[st.Unit]
		for _, t := range e.layout.stages[stage] {
			s := u.span(t)
			p = append(p, u.full.Slice(s.Off, s.N))
		}
		e.params = p
		f(p)
	})
	if err != nil {
		return fmt.Errorf("fsdp: %w", err)
	}
	return nil
}

// baseElements counts the elements of a stage's base tensors.
func baseElements(st model.Stage) (n int) {
	for _, t := range st.Base {
		n += t.Len()
	}
	return n
}

// openBaseBytes returns the most memory that a stage's base tensors take while it is computed. A Base may say so with
// a method OpenBytes. Otherwise they are float32, and one may be on the device in its stored form too.
func openBaseBytes(c *Config) (most int64) {
	if b, ok := c.Base.(interface{ OpenBytes() int64 }); ok {
		return b.OpenBytes()
	}
	for _, st := range c.Model.Stages() {
		for _, t := range st.Base {
			most = max(most, 4*int64(baseElements(st)+t.Len()))
		}
	}
	return most
}
