package round

import "slices"

// Snapshot describes the current round.
type Snapshot struct {
	Done    int // islands
	Devices []Activity
	Idle    []Device // see Outcome
	Samples int64    // likewise
}

// Activity is a device's record, and what it is doing.
type Activity struct {
	Device
	Here   bool // it is connected to a site
	Island int  // the island that it is computing, from 1; 0 for none
}

// Snapshot returns the state of the current round, as far as this site knows it.
func (s *Site) Snapshot() (now Snapshot) {
	s.read(func() {
		var records []Device
		if s.outcome != nil {
			records, now.Idle, now.Samples = slices.Clone(s.outcome.Devices), s.outcome.Idle, s.outcome.Samples
		}
		for _, id := range s.plan.Present {
			records = merge(records, []Device{id.record()})
		}
		for _, d := range records {
			a := Activity{Device: d}
			a.Here = slices.ContainsFunc(s.plan.Present, func(id identity) bool { return id.Peer == d.Peer })
			if t, ok := s.plan.Tasks[d.Peer]; ok && s.computes() {
				a.Island = t.Island + 1
			}
			now.Devices = append(now.Devices, a)
		}
		for _, c := range s.plan.Islands {
			if c.Done && s.plan.Start == s.start.Hash {
				now.Done++
			}
		}
	})
	return now
}
