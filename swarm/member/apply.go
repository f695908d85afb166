package member

import (
	"slices"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"
)

// applyRecord applies an entry to the state and emits the resulting events.
func (c *Core) applyRecord(index uint64, r *record) {
	var why string
	if r.Kind == recordAdmit {
		why = c.st.refuse(*r.Member)
	}
	before := *c.st
	changed := c.st.apply(index, r)
	if c.cfg.broken.fillersOwn {
		c.st.have = c.st.have.Apply(c.st.fills)
	}
	if r.Kind == recordAdmit {
		c.answer(r.Member.ID, changed, why)
	}
	if !changed {
		return
	}
	c.membersChanged(before.Members, r.Reason)
	switch r.Kind {
	case recordAdmit, recordLeave, recordReadmit:
	case recordStop:
		c.endStop(index)
	default:
		c.measure(entryKinds[r.Kind], len(before.fills) > 0)
		c.resetPace(before.Restored)
		c.weighAttempt()
		if before.rank(c.cfg.ID) >= 0 || c.st.rank(c.cfg.ID) >= 0 || r.Kind == recordDone {
			c.event(Ended{c.st.entry(c.cfg.ID)})
		}
		if r.Kind == recordDone {
			c.endDone(index)
		}
	}
	c.endIfRemoved(r.Reason)
}

// membersChanged notifies removed members, the leader and the caller if the member list differs from before.
func (c *Core) membersChanged(before []Member, why string) {
	same := func(a, b Member) bool { return a.ID == b.ID }
	if slices.EqualFunc(before, c.st.Members, same) {
		return
	}
	for _, m := range before {
		if _, ok := c.st.find(m.ID); !ok && c.isLeader() && m.ID != c.cfg.ID {
			c.sayGone(m.ID, why) // the log no longer reaches it (docs/internals/protocol.md, rule 16)
		}
	}
	c.syncPeers()
	c.beatTo(c.Leader()) // the leader waits until all members know of the change
	c.event(Waiting{Have: len(c.st.Members), Want: c.st.Peers})
}

// endIfRemoved ends this member's part in the run if it was removed, or if it is leaving and nobody else stays.
func (c *Core) endIfRemoved(why string) {
	if _, ok := c.st.find(c.cfg.ID); !ok {
		c.gone(c.goneFor(c.cfg.ID, why))
		return
	}
	c.leaveIfAlone()
}

func (c *Core) endDone(index uint64) {
	c.over, c.endAt = true, index
	c.beat()
}

func (c *Core) endStop(index uint64) {
	s := Stopped{Rank: -1, Reason: c.st.Stop.Reason}
	if m, ok := c.st.find(c.st.Stop.ID); ok {
		s.Peer, s.Rank = m.Peer, c.st.rank(m.ID)
	}
	c.stop(s)
	c.endAt = index
	c.beat()
}

// syncPeers makes c.peers match the member list, and notes when each fault was first seen.
func (c *Core) syncPeers() {
	for _, m := range c.st.Members {
		if m.ID != c.cfg.ID && c.peers[m.ID] == nil {
			c.peers[m.ID] = &peer{heard: c.tick}
		}
	}
	for id := range c.peers {
		if _, ok := c.st.find(id); !ok {
			delete(c.peers, id)
		}
	}
	seen := map[uint64]uint64{}
	for _, f := range c.st.Faults {
		seen[f.Index] = c.tick
		if at, ok := c.faults[f.Index]; ok {
			seen[f.Index] = at
		}
	}
	c.faults = seen
}

// restore installs a snapshot from the leader, which sends one if it has compacted entries that this member needs.
func (c *Core) restore(s *raftpb.Snapshot) {
	st, err := decodeState(s.GetData())
	if err != nil {
		panic(err)
	}
	if err := c.storage.ApplySnapshot(s); err != nil {
		panic(err)
	}
	index := s.GetMetadata().GetIndex()
	c.conf = s.GetMetadata().GetConfState()
	c.log = logProgress{applied: index, term: s.GetMetadata().GetTerm(), snapshot: index, kept: index}
	c.jump(st)
}

// jump switches to a later state without applying the entries in between, and emits one Entry that sums them up
// (docs/internals/protocol.md, rule 23). This member may have missed any number of View and Late entries. Unless it
// stands by, it has missed at most one Commit, Retry or Done, because those wait for its Ready.
func (c *Core) jump(st *state) {
	before := c.st
	c.st = st
	c.st.broken = c.cfg.broken
	c.membersChanged(before.Members, st.Reason)
	switch {
	case st.Stop != nil:
		c.endStop(c.log.applied)
	case st.Fence == before.Fence:
	case st.Last == recordDone:
		c.event(Ended{st.entry(c.cfg.ID)})
		c.endDone(c.log.applied)
	default:
		c.measure(EntryView, false)
		c.resetPace(before.Restored)
		if before.rank(c.cfg.ID) >= 0 || st.rank(c.cfg.ID) >= 0 {
			e, v := st.entry(c.cfg.ID), st.current(c.cfg.ID)
			e.Kind, e.View = EntryView, &v
			c.event(Ended{e})
		}
	}
	c.weighAttempt()
	c.endIfRemoved(st.Reason)
}

// answer reports the log's decision to the caller of Admit.
func (c *Core) answer(id uint64, admitted bool, why string) {
	if !c.lead.admits[id] {
		return
	}
	delete(c.lead.admits, id)
	if !admitted {
		c.event(Refused{ID: id, Reason: why})
		return
	}
	c.syncPeers()
	c.peers[id].index = c.log.applied // its snapshot reaches this far
	c.welcome(id)
}

// welcome emits the snapshot that a new member starts from.
func (c *Core) welcome(id uint64) {
	b, err := proto.Marshal(c.takeSnapshot())
	if err != nil {
		panic(err)
	}
	c.event(Admitted{ID: id, Snapshot: b})
}
