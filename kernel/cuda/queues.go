//go:build !nocuda && (linux || darwin || windows) && (amd64 || arm64)

package cuda

import (
	"cmp"

	"shoal/kernel"
	"shoal/kernel/cuda/internal/driver"
)

// queues holds the GPU's two streams, which run concurrently. One runs ops in order, and the other runs copies between
// host and GPU in order.
//
// [Note: the order of ops and copies] Ops and copies that use the same memory must run in call order.
//
//   - A copy waits for earlier ops that use its memory. Ops are grouped into stretches, each ending with an event.
//     Each allocation records the last stretch that used it.
//   - An op waits for earlier copies to its memory. Copies are numbered, and each is followed by an event. Each
//     allocation records the last copy to it.
//
// This lets a unit's parameters upload while the previous unit is being computed.
type queues struct {
	compute driver.Stream
	copies  driver.Stream

	ends     [stretches]driver.Event // stretch i ends with event i mod stretches
	stretch  int                     // the current stretch
	launches int                     // launches in the current stretch
	last     driver.Event            // for finish

	slots    [copySlots]slot // copy i uses slot i mod copySlots
	copied   int             // how many copies were queued
	needed   int             // how many copies must finish before the next op
	followed int             // how many copies the compute stream already waits for

	launched, waits int // see Device.Counts
}

// slot is pinned memory that a copy goes through, and the event after that copy.
type slot struct {
	host []byte
	done driver.Event
}

const (
	// These limit how far the host runs ahead of the GPU: far enough to keep it busy, but not so far that much work
	// remains after Cancel.
	stretches       = 16
	stretchLaunches = 4

	copySlots = 8
	slotBytes = 1 << 20
)

func (g *card) openQueues() (err error) {
	for _, s := range []*driver.Stream{&g.compute, &g.copies} {
		if *s, err = g.driver.NewStream(); err != nil {
			return err
		}
		g.releases = append(g.releases, func() error { return g.driver.FreeStream(*s) })
	}
	if err := g.newEvent(&g.last); err != nil {
		return err
	}
	for i := range g.ends {
		if err := g.newEvent(&g.ends[i]); err != nil {
			return err
		}
	}
	for i := range g.slots {
		s := &g.slots[i]
		if s.host, err = g.driver.Pinned(slotBytes); err != nil {
			return err
		}
		g.releases = append(g.releases, func() error { return g.driver.Unpin(s.host) })
		if err := g.newEvent(&s.done); err != nil {
			return err
		}
	}
	return nil
}

func (g *card) newEvent(e *driver.Event) (err error) {
	if *e, err = g.driver.NewEvent(); err == nil {
		g.releases = append(g.releases, func() error { return g.driver.FreeEvent(*e) })
	}
	return err
}

// address returns the address of b's first element, or 0 for the zero Buffer. It also marks b as in use, so an op must
// call it for each buffer before the first launch that uses the buffer.
func address(b kernel.Buffer) uint64 {
	if b.None() {
		return 0
	}
	m := b.Mem.(*memory)
	m.stretch = m.card.stretch
	m.card.needed = max(m.card.needed, m.copied)
	return m.at + uint64(b.Off*m.t.Size())
}

// Cancelled implements kernel.Host. Checked calls it between ops, which makes it a safe place to end a stretch.
func (g *card) Cancelled() error {
	if g.launches >= stretchLaunches {
		g.do(g.endStretch)
	}
	return g.fault()
}

// endStretch starts the next stretch. It waits for the earlier stretch whose event the new one reuses.
func (g *card) endStretch() error {
	err := g.driver.Record(g.ends[g.stretch%stretches], g.compute)
	g.stretch++
	g.launches = 0
	return cmp.Or(err, g.driver.Wait(g.ends[g.stretch%stretches]))
}

// followCopies makes later ops wait for the copies they need.
func (g *card) followCopies() error {
	if g.needed <= g.followed {
		return nil
	}
	g.followed = g.needed
	if g.copied-g.needed >= copySlots { // already done, since its slot has been reused
		return nil
	}
	return g.driver.Follow(g.compute, g.slots[(g.needed-1)%copySlots].done)
}

// followOps makes later copies wait for the ops that use m.
func (g *card) followOps(m *memory) error {
	if m.stretch == g.stretch {
		if err := g.endStretch(); err != nil {
			return err
		}
	}
	if g.stretch-m.stretch >= stretches { // done, as endStretch has waited for it
		return nil
	}
	return g.driver.Follow(g.copies, g.ends[m.stretch%stretches])
}

// nextSlot waits until the next copy's slot is free, and returns it.
func (g *card) nextSlot() (*slot, error) {
	s := &g.slots[g.copied%copySlots]
	return s, g.driver.Wait(s.done)
}

// endCopy marks the end of the copy queued through s.
func (g *card) endCopy(s *slot) error {
	g.copied++
	return g.driver.Record(s.done, g.copies)
}

// finish waits for all queued work. It may be called in the middle of an op.
func (g *card) finish() error {
	g.waits++
	return cmp.Or(g.driver.Record(g.last, g.compute), g.driver.Wait(g.last),
		g.driver.Wait(g.slots[(g.copied+copySlots-1)%copySlots].done))
}
