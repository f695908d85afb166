package session

import (
	"context"
	"fmt"

	"shoal/internal/cache"
	"shoal/internal/setting"
	"shoal/internal/task"
	"shoal/report"
	"shoal/swarm"
)

// loadBase loads the base of a LoRA run, and fetches it if this peer has no copy. That happens before the peer asks to
// be admitted, so no step waits for it. But a member of a pipeline gets its blocks when it knows which they are.
func (s *session) loadBase(ctx context.Context) error {
	if !s.task.Run.LoRA.On() {
		return nil
	}
	if _, need := s.task.MemoryCosts(); need > s.mostMemory() { // don't download in vain
		return fmt.Errorf("memory: a step needs more than %s, plus the adapters and activations, but this peer offers %s: %s",
			report.Bytes(need), report.Bytes(s.mostMemory()), setting.OfferMore)
	}
	if s.cfg.Joins() {
		s.findDaemons(ctx, swarm.Contact{Peer: s.link.Peer, Addrs: s.link.Addrs})
	}
	memory := s.memory
	if s.opened.Card > 0 && !s.opened.Offload { // the offer is the GPU's memory
		memory = task.SpareMemory(1)
	}
	if err := s.task.LoadBase(ctx, memory); err != nil {
		return err
	}
	size, held, form := s.task.Base.Size(), s.task.Base.Held(), s.task.Run.LoRA.Base
	inChunks := s.task.Pipelined() && s.task.Base.NeedsPeers()
	if c := cache.At(s.cfg.Cache); c != nil && !s.task.Base.Cached() && !inChunks {
		s.notice("the base can't be kept in %s, so the next start is as slow: make room there, or %s",
			c.Folder(), setting.OtherCache)
	}
	if s.task.Pipelined() {
		s.notice("the base takes %s as %s; this peer keeps only its own blocks in memory", report.Bytes(size), form)
		return nil
	}
	if s.task.Base.Fits() {
		s.notice("the base takes %s as %s; only the adapters travel in each step", report.Bytes(size), form)
		return nil
	}
	source := "read from disk"
	if s.task.Base.NeedsPeers() && s.cfg.Cache == cache.None {
		source = "fetched from other peers"
	}
	s.notice("the base takes %s as %s, and %s fit in memory; the rest is %s twice in each step: %s",
		report.Bytes(size), form, report.Bytes(held), source, setting.OfferMore)
	return nil
}

// findDaemons asks a member for the others, for a peer that isn't in the log. If that fails, the peer in the link is
// still there to ask.
func (s *session) findDaemons(ctx context.Context, contact swarm.Contact) (found bool) {
	list, err := swarm.Daemons(ctx, s.transport(), contact, s.link.Run, s.link.Secret)
	if err != nil {
		s.cfg.Log.Debug("the other members are unknown", "err", err)
		return false
	}
	s.chunks.daemons.Store(&list)
	return true
}
