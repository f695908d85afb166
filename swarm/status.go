package swarm

import (
	"slices"

	"shoal/internal/place"
	"shoal/swarm/member"
)

// Status is the run at one moment, as this member sees it.
type Status struct {
	Generation uint64 // number of recoveries so far
	View       uint64 // number of the current view, 0 before the first
	Fence      uint64 // names the current attempt
	Applied    uint64 // log index
	Leader     string // peer id, or ""
	Promise    int    // simultaneous deaths that the run survives, no matter who dies
	Redundancy int    // deaths that every range survives
	Wanted     int    // backups that every range should have
	Members    []MemberStatus
	Stuck      string   // why the run can't continue for now, or ""
	Stalled    string   // why a step is overdue although the run isn't stuck, or ""
	Waiting    []string // ids of the peers that this member waits for
	Phase      string   // what this member is doing
	Unit       int      // the unit that it is working on, or -1
	Faults     []Fault  // the last members that were lost or late, the newest last
	Bans       []Ban    // peers that may not join, newest last
}

// MemberStatus is one member of the run.
type MemberStatus struct {
	ID        uint64
	Peer      string
	Name      string
	Kind      string // "daemon", ...
	Rank      int    // -1: not in the view
	Voter     bool
	Lost      bool  // it has ended or been silent for too long, and is not removed yet
	Standby   bool  // holds nothing, since it would make steps longer
	Data      bool  // has all of the run's data files
	Owns      int64 // parameter elements that it owns
	Holds     int64 // parameter elements that it backs up
	FillsLeft int   // ranges that are still to be sent to it
	Work      int64 // microseconds per microbatch; 0: unknown; -1: no work in this attempt
}

// Fault is a member's removal.
type Fault struct {
	Peer   string
	Reason string
	Fence  uint64 // log index of the entry that removed it
	Ago    int    // ticks
}

// Status returns the state of the run. After Close, only Phase and Unit are set.
func (n *Node) Status() Status {
	doing := n.doing.Load()
	s := Status{Phase: doing.name, Unit: doing.unit}
	n.call(func() { n.readLog(&s) })
	return s
}

// readLog runs in the loop.
func (n *Node) readLog(s *Status) {
	c, v := n.core, n.core.View()
	s.Generation, s.View = member.Recoveries(c.Generation()), v.Number
	s.Fence, s.Applied, s.Stuck = c.Fence(), c.Applied(), n.stuck
	s.Stalled, s.Bans = n.stalled(), c.Bans()
	s.Promise, s.Redundancy, s.Wanted = c.Promise(), c.Redundancy(), c.Backups()
	if s.Wanted == place.All {
		s.Wanted = max(0, len(v.Members)-1)
	}
	_, waiting := n.exchange.waiting(n.doing.Load().reducing())
	fills := place.Missing(v.Place, c.Wanted())
	for _, m := range c.Members() {
		rank := slices.IndexFunc(v.Members, func(o Member) bool { return o.ID == m.ID })
		ms := MemberStatus{ID: m.ID, Peer: m.Peer, Name: m.Offer.Name, Kind: m.Offer.Kind, Rank: rank, Data: m.Offer.Data,
			Voter: slices.Contains(c.Voters(), m.ID), Lost: c.Lost(m.ID)}
		if rank >= 0 {
			ms.Standby = c.StandsBy(m.ID)
			ms.load(rank, v.Place, c.Ranges(), fills)
			if work := c.Work(); rank < len(work) {
				ms.Work = max(work[rank], -1) // hide the earlier cost that a negative value encodes
			}
		}
		s.Members = append(s.Members, ms)
		if m.ID == c.Leader() {
			s.Leader = m.Peer
		}
		if slices.Contains(waiting, m.ID) {
			s.Waiting = append(s.Waiting, m.Peer)
		}
	}
	for _, f := range c.Faults() {
		s.Faults = append(s.Faults, Fault{Peer: f.Peer, Reason: f.Reason, Fence: f.Index, Ago: int(f.Ago)})
	}
}

// load sets Owns, Holds and FillsLeft for a rank.
func (m *MemberStatus) load(rank int, have place.Map, ranges []place.Range, fills []place.Fill) {
	for i, r := range ranges {
		switch {
		case i >= len(have.Owner):
		case have.Owner[i] == rank:
			m.Owns += r.Size
		case have.Holds(i, rank):
			m.Holds += r.Size
		}
	}
	for _, f := range fills {
		if f.To == rank {
			m.FillsLeft++
		}
	}
}
