package fsdp

import (
	"context"
	"fmt"

	"shoal/kernel"
	"shoal/model"
)

// Base supplies the tensors of model.Stage.Base. They are data, not state: every member has those that it needs, so
// they are never gathered, backed up or saved.
type Base interface {
	// Open returns a tensor as float32 on the engine's device, where it may be followed by padding. The engine frees it
	// after one pass of one stage. The weight of a linear layer may be kernel.Compact instead, if the device takes that,
	// and an embedding or head may be a model.Table.
	Open(t model.BaseTensor) (kernel.Buffer, error)
}

// A PartBase is a Base of which a member of a pipeline needs only a part.
type PartBase interface {
	// Keep is called before each attempt. It returns once this member can open the tensors of p's stages without any
	// other member. While it works, it calls progressed every few seconds.
	Keep(ctx context.Context, p Duty, progressed func()) error
}

// keepBase gets this member's part of the base. A fill counts only if its receiver was ready, so no heir has adapters
// without their weights (docs/internals/protocol.md, rule 61).
func (a *attempt) keepBase() error {
	e := a.e
	b, ok := e.cfg.Base.(PartBase)
	if !ok || e.cfg.Strategy != Pipeline {
		return nil
	}
	e.peers.SetPhase(phaseData, -1)
	return b.Keep(a.ctx, e.layout.DutyOf(&e.place.View, a.fills), e.peers.Untimed)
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
