package fsdp

import (
	"errors"
	"fmt"

	"shoal/kernel"
)

// A fill copies a range to a new holder. During an attempt, the owner sends the range's state from before the step, and
// then its sum, as it does to any backup. If the attempt is committed, the receiver applies the same update and becomes
// a backup. Otherwise the fill is discarded.

// filling is a range that arrives in this attempt, in the form that downloadRange gives it.
type filling struct {
	k    int // the range
	h    *holding
	data []byte
	have int // bytes received
	got  bool
}

// stateBytes returns the size of a range's state.
func (e *Engine) stateBytes(r Range) int { return 4 * r.N * len(e.cfg.Hyper.states(r.Frozen)) }

// downloadRange copies the state of a range from h to data, one State after another.
func (e *Engine) downloadRange(dev kernel.Device, data []byte, h *holding, r Range) (err error) {
	at, _ := h.find(r.Off)
	for i, s := range e.cfg.Hyper.states(r.Frozen) {
		err = errors.Join(err, dev.Download(data[4*r.N*i:][:4*r.N], h.state(s).Slice(at, r.N)))
	}
	return err
}

// expectFills allocates memory for the ranges that this member is about to receive.
func (a *attempt) expectFills() error {
	e := a.e
	for _, f := range a.fills {
		if f.To != e.rank {
			continue
		}
		r := e.layout.Ranges[f.Range]
		e.at(PhaseFill, r.Unit)
		u := e.units[r.Unit]
		x := &filling{k: f.Range, h: e.newHolding(&u.UnitLayout, []run{{r.Off, r.N}}, backupClasses)}
		x.data = e.lend(kernel.Backups, e.stateBytes(r))
		u.fills = append(u.fills, x)
		a.missing++
	}
	return nil
}

// giveFills sends ranges that this member owns to their new holders.
func (a *attempt) giveFills() error {
	e := a.e
	given := map[int]bool{}
	for _, f := range a.fills {
		if e.place.Owner[f.Range] != e.rank || given[f.Range] {
			continue
		}
		given[f.Range] = true
		r := e.layout.Ranges[f.Range]
		e.at(PhaseFill, r.Unit)
		data := e.lend(kernel.Gathered, e.stateBytes(r))
		err := e.downloadRange(e.dev, data, e.units[r.Unit].own, r)
		parts := make([][]byte, e.place.Size)
		for _, g := range a.fills {
			if g.Range == f.Range {
				parts[g.To] = data
			}
		}
		start := e.now()
		wait := e.traced(TraceFill, r.Unit, start, e.peers.Give(a.ctx, FillData, uint32(f.Range), parts, 1))
		a.filling = append(a.filling, lent{data, kernel.Gathered, wait})
		if err != nil {
			return err
		}
	}
	return nil
}

// awaited returns the fill of range k that is expected from source.
func (a *attempt) awaited(k, source int) (*filling, error) {
	if k >= 0 && k < len(a.e.layout.Ranges) && a.e.place.Owner[k] == source {
		for _, f := range a.e.units[a.e.layout.Ranges[k].Unit].fills {
			if f.k == k {
				return f, nil
			}
		}
	}
	return nil, fmt.Errorf("fsdp: rank %d fills range %d, which this member does not expect from it", source, k)
}

func (a *attempt) addFill(k, source, offset int, data []byte) error {
	f, err := a.awaited(k, source)
	if err != nil {
		return err
	}
	if offset > len(f.data)/4 || len(data) > len(f.data)-4*offset {
		return fmt.Errorf("fsdp: rank %d sent too much data to fill %s", source, a.e.layout.name(k))
	}
	f.have += copy(f.data[4*offset:], data)
	return nil
}

func (a *attempt) fillDone(k, source int) error {
	f, err := a.awaited(k, source)
	if err != nil {
		return err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if f.got {
		return fmt.Errorf("fsdp: rank %d filled %s twice", source, a.e.layout.name(k))
	}
	if f.have != len(f.data) {
		return fmt.Errorf("fsdp: rank %d filled %s with %d bytes of %d", source, a.e.layout.name(k), f.have, len(f.data))
	}
	f.got = true
	a.partDone()
	return nil
}

// loadFill uploads a received range to the device, ready for the update.
func (e *Engine) loadFill(f *filling) {
	n := f.h.p.Len
	for i, s := range e.cfg.Hyper.states(f.h.trained == 0) {
		e.dev.Upload(f.h.state(s), f.data[4*n*i:][:4*n])
	}
	e.dropData(f)
}

func (e *Engine) dropData(f *filling) {
	e.dev.Meter().Add(kernel.Backups, -int64(len(f.data)))
	e.spare.give(f.data)
	f.data = nil
}

// forgetFills frees the fills of an attempt that was not committed.
func (e *Engine) forgetFills() {
	for _, u := range e.units {
		for _, f := range u.fills {
			e.dropData(f)
			e.freeHolding(f.h)
		}
		u.fills = nil
	}
}
