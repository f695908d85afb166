package swarm

import (
	"sync/atomic"
	"time"

	"shoal/swarm/codec"
	"shoal/swarm/wire"
)

// linkStats counts bytes to and from other members over all attempts, including resends.
type linkStats struct {
	RawSent, WireSent         uint64               // tensor bytes, and the payload bytes that carried them
	RawReceived, WireReceived uint64               // the same for received frames, except dropped ones
	BytesSent, BytesReceived  uint64               // everything, with headers, acknowledgements and dropped frames
	ClassSent                 [wire.Classes]uint64 // bytes of the frames sent, by stream class
}

// linkCounters are the live counters of one member's linkStats.
type linkCounters struct {
	payloadSent, payloadReceived codec.Counter
	sent, received               atomic.Uint64
	class                        [wire.Classes]atomic.Uint64
}

func (c *linkCounters) read() linkStats {
	s := linkStats{
		RawSent: c.payloadSent.Raw(), WireSent: c.payloadSent.Wire(),
		RawReceived: c.payloadReceived.Raw(), WireReceived: c.payloadReceived.Wire(),
		BytesSent: c.sent.Load(), BytesReceived: c.received.Load(),
	}
	for i := range c.class {
		s.ClassSent[i] = c.class[i].Load()
	}
	return s
}

func (s *linkStats) add(t linkStats) {
	s.RawSent += t.RawSent
	s.WireSent += t.WireSent
	s.RawReceived += t.RawReceived
	s.WireReceived += t.WireReceived
	s.BytesSent += t.BytesSent
	s.BytesReceived += t.BytesReceived
	for i, n := range t.ClassSent {
		s.ClassSent[i] += n
	}
}

// stats returns the totals over all current and former members. It may be called at any time.
func (x *exchange) stats() linkStats {
	x.mu.Lock()
	defer x.mu.Unlock()
	s := x.past
	for _, l := range x.links {
		s.add(l.count.read())
	}
	return s
}

// flight measures how long gradients for one member were posted but unacknowledged during an attempt.
type flight struct {
	before time.Duration
	since  time.Time // zero while nothing is in flight
}

func (f flight) total() time.Duration {
	if f.since.IsZero() {
		return f.before
	}
	return f.before + time.Since(f.since)
}

// inFlight returns the flight times of the caller's attempt, by rank.
func (x *exchange) inFlight() (times []time.Duration) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.now != nil {
		for _, f := range x.now.flights {
			times = append(times, f.total())
		}
	}
	return times
}
