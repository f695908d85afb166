package fsdp

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"shoal/kernel"
)

// Gradients are reduced by their owners. Each member sends every owner its part of the gradient, already quantized
// (fixed.go). The owner adds the parts as they arrive, and passes the complete sum on to its backups (backup.go).

// reduceScatter sends a unit's gradient, summed over this member's n microbatches, to the owners. It does not wait for
// the gradient to arrive.
func (a *attempt) reduceScatter(unit, n int) error {
	e := a.e
	u := e.units[unit]
	work := u.work
	u.work = kernel.Buffer{}
	if n == 0 {
		return nil
	}
	defer e.dev.Free(work)
	if u.Trained == 0 {
		return nil
	}
	e.at(PhaseReduce, unit)
	defer e.endSpan(e.startSpan(TraceGive, unit))
	e.format.encode(e.dev, work)
	added, others := u.added || e.format.addHere(e, u, work), u.others
	// The first slice goes last. It is never empty, so its tag tells the mesh that the whole gradient has arrived.
	for i := e.layout.slices(unit) - 1; i >= 0; i-- {
		s := e.layout.slice(unit, i)
		parts, data, err := e.summands(s, work, added, &others)
		if err != nil {
			return err
		}
		start, tag := e.now(), s.tag(len(e.units))
		wait := e.traced(TraceReduce, unit, start, e.peers.Give(a.ctx, Gradient, tag, parts, n))
		a.sending = append(a.sending, lent{data, kernel.GradientWork, wait})
		if u.own.trained > 0 {
			if err = a.Add(Gradient, int(tag), e.rank, 0, parts[e.rank]); i == 0 {
				err = errors.Join(err, a.Done(Gradient, unit, e.rank, n))
			}
		}
		if err := cmp.Or(err, a.waitForRoom(&a.sending, e.window.sending)); err != nil {
			return err
		}
	}
	return nil
}

// summands downloads a slice of a unit's local sum and splits it by owner. If added is set, this member's own part is
// left out. data is the spare memory that was lent for the parts. Under zero1, the other owners' parts are taken from
// others instead, which is what is left of u.others.
func (e *Engine) summands(s slice, work kernel.Buffer, added bool, others *[]byte) (parts [][]byte, data []byte,
	err error) {
	p, kept, size := &e.place.units[s.unit], e.units[s.unit].others != nil, 0
	for r, n := range p.trained {
		if r == e.rank && !added || r != e.rank && !kept {
			size += 4 * s.in(n).n
		}
	}
	data, parts = e.lend(kernel.GradientWork, size), make([][]byte, e.place.Size)
	lent := data
	for r := range parts {
		if added && r == e.rank {
			continue
		}
		room, n := &lent, 4*s.in(p.trained[r]).n
		if kept && r != e.rank {
			room = others
		}
		parts[r], *room = (*room)[:n:n], (*room)[n:]
		s.each(p.owned[r], p.trained[r], func(off, n, at int) {
			err = errors.Join(err, e.dev.Download(parts[r][4*at:][:4*n], work.Slice(off, n)))
		})
	}
	return parts, data, err
}

// expect works out what must arrive before this member is ready: all members' gradients for the ranges it owns, and the
// owners' sums for the ranges it backs up.
func (a *attempt) expect() {
	e := a.e
	for i, u := range e.units {
		x := &a.units[i]
		*x = arrival{from: make([][][]int32, e.place.Size), got: make([]bool, e.place.Size), to: make([][]run, e.place.Size)}
		x.added, x.copied, x.whole = make([]int, e.place.Size), make([]int, e.place.Size), make([]bool, e.place.Size)
		if a.want == 0 {
			continue
		}
		if u.own.trained > 0 {
			a.missing++
		}
		a.route(i)
		for _, pieces := range x.from {
			if len(pieces) > 0 {
				a.missing++
			}
		}
	}
	if a.missing == 0 {
		close(a.allWhole)
	}
}

// addGradient adds a piece of a member's gradient to the sum that this member owns.
func (a *attempt) addGradient(tag, source, offset int, data []byte) error {
	s := a.e.layout.tagged(tag)
	u, err := a.unit(s.unit, source)
	if err != nil {
		return err
	}
	first := s.in(len(u.own.acc)).off
	if n := len(data) / 4; offset > len(u.own.acc)-first-n {
		return fmt.Errorf("fsdp: gradient of unit %s from rank %d: %d elements at offset %d do not fit in %d",
			u.Name, source, n, offset, len(u.own.acc))
	}
	if a.shares[source].idle() {
		return fmt.Errorf("fsdp: gradient of unit %s from rank %d, which has no microbatches", u.Name, source)
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	a.units[s.unit].added[source] += len(data) / 4
	a.e.format.add(u, u.own.acc, source, first+offset, data)
	return nil
}

func (a *attempt) unit(unit, source int) (*unit, error) {
	if unit < 0 || unit >= len(a.units) {
		return nil, fmt.Errorf("fsdp: gradient of unit %d from rank %d: there is no such unit", unit, source)
	}
	return a.e.units[unit], nil
}

// gradientDone counts the microbatches in a member's gradient, once all its slices have arrived. Once the sum is
// complete, it goes to the backups.
func (a *attempt) gradientDone(tag, source, microbatches int) error {
	s := a.e.layout.tagged(tag)
	unit := s.unit
	u, err := a.unit(unit, source)
	if err != nil {
		return err
	}
	x, share := &a.units[unit], a.shares[source]
	if want := share.Last - share.First; microbatches != want {
		return fmt.Errorf("fsdp: unit %s has %d microbatches from rank %d, want %d", u.Name, microbatches, source, want)
	}
	u.mu.Lock()
	n, counts := x.added[source], !x.whole[source]
	x.whole[source] = n == u.own.trained
	u.mu.Unlock()
	switch {
	case source == a.e.rank:
	case s.of > 1 && (n < u.own.trained || n == u.own.trained && !counts): // another slice's end counts
		return nil
	case n != u.own.trained:
		return fmt.Errorf("fsdp: unit %s has %d elements from rank %d, want %d", u.Name, n, source, u.own.trained)
	}
	a.mu.Lock()
	a.arrived[source] = max(1, (a.e.now() - a.start).Microseconds())
	if microbatches < 1 || microbatches > a.want-x.counted || u.own.trained == 0 {
		defer a.mu.Unlock()
		return fmt.Errorf("fsdp: unit %s has %d microbatches and %d more from rank %d, want %d",
			u.Name, x.counted, microbatches, source, a.want)
	}
	x.counted += microbatches
	counted := x.counted
	a.mu.Unlock()
	if counted < a.want {
		return nil
	}
	u.mu.Lock()
	a.e.format.finish(u, u.own.acc)
	u.mu.Unlock()
	a.sendToBackups(unit)
	a.mu.Lock()
	defer a.mu.Unlock()
	a.partDone()
	return nil
}

// awaitSums waits for the sums and fills of every range that this member holds or is about to hold. It need not wait
// for outgoing sums to reach their backups: each backup confirms receipt with its own Ready, which the commit requires.
func (a *attempt) awaitSums() error {
	defer a.e.endSpan(a.e.startSpan(TraceSum, -1))
	if err := a.reclaim(&a.sending, 0); err != nil {
		return err
	}
	a.e.at(PhaseReduce, -1)
	for waits := true; waits; {
		unit := -1
		if k := a.missingRange(); k >= 0 {
			unit = a.e.layout.Ranges[k].Unit
		}
		a.e.peers.SetPhase(PhaseReduce, unit) // lets the leader find out who is holding us up
		select {
		case <-a.allWhole:
			waits = false
		case <-a.news:
		case <-a.ctx.Done():
			return a.check()
		}
	}
	return a.reclaim(&a.filling, 0)
}

// checkSums returns an error unless every range held here has its complete sum.
func (a *attempt) checkSums() error {
	if k := a.missingRange(); k >= 0 {
		return fmt.Errorf("fsdp: internal error: step %d is committed, but this member's sum of %s is incomplete",
			a.e.step, a.e.layout.name(k))
	}
	return nil
}

// missingRange returns a range held here whose sum is incomplete, or -1 if there is none.
func (a *attempt) missingRange() int {
	a.mu.Lock()
	defer a.mu.Unlock()
	for k, r := range a.e.layout.Ranges {
		x, owner := &a.units[r.Unit], a.e.place.Owner[k]
		mine := owner == a.e.rank
		if r.Frozen || !mine && !a.e.place.backs(k, a.e.rank) {
			continue
		}
		if mine && x.counted != a.want || !mine && !x.got[owner] {
			return k
		}
	}
	return -1
}

// measure adds what the leader needs to the report: the squares and microbatch counts of the sums owned here, and how
// long the gradients took to travel.
func (a *attempt) measure(report *ready) {
	e := a.e
	report.Squares = make([]u128, len(e.layout.Tensors))
	var parts []part
	for i, u := range e.units {
		report.Counts = append(report.Counts, -1)
		if u.own.trained > 0 {
			report.Counts[i] = a.units[i].counted
		}
		u.own.each(&u.UnitLayout, func(s Span, _, n, at int) {
			if !s.Frozen {
				parts = append(parts, part{s.Tensor, u.own.acc[at : at+n]})
			}
		})
	}
	e.format.measure(e, report, parts)
	report.NaNFrom, report.Diverged = a.nanFrom, e.checking && e.diverged()
	a.mu.Lock()
	report.Arrived = slices.Clone(a.arrived)
	a.mu.Unlock()
	if c, ok := e.peers.(TimedComm); ok {
		for _, took := range c.InFlight() {
			report.Sent = append(report.Sent, took.Microseconds())
		}
	}
}
