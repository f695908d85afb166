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
	// after one pass of one stage.
	Open(t model.BaseTensor) (kernel.Buffer, error)
}

// withTensors calls f with a stage's base tensors, followed by its parameters as slices of its gathered unit.
func (e *Engine) withTensors(stage int, f func(p []kernel.Buffer)) error {
	st := e.stages[stage]
	e.params = e.params[:0]
	for _, t := range st.Base {
		b, err := e.cfg.Base.Open(t)
		if err != nil {
			return fmt.Errorf("fsdp: read %s of the base: %w", t.Name, err)
		}
		defer e.dev.Free(b)
		e.params = append(e.params, b.Slice(0, t.Len()))
	}
	u := e.units[st.Unit]
	for _, t := range e.layout.stages[stage] {
		s := u.span(t)
		e.params = append(e.params, u.full.Slice(s.Off, s.N))
	}
	f(e.params)
	return nil
}

// baseElements counts the elements of a stage's base tensors.
func baseElements(st model.Stage) (n int) {
	for _, t := range st.Base {
		n += t.Len()
	}
	return n
}

// openBaseBytes returns the most memory that a stage's base tensors take while it is computed. One of them may be on
// the device in its stored form too, which is at most as large.
func openBaseBytes(m model.Model) (most int64) {
	for _, st := range m.Stages() {
		for _, t := range st.Base {
			most = max(most, 4*int64(baseElements(st)+t.Len()))
		}
	}
	return most
}
