package swarm

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Stats counts bytes since Start.
type Stats struct {
	BytesSent, BytesReceived             int64 // on data streams, headers included
	ParamsSent, GradientsSent, StateSent int64 // frames in BytesSent, by stream class
	PayloadRaw, PayloadWire              int64 // tensor bytes sent, and the payload bytes that carried them
	ControlSent, ControlReceived         int64 // on control streams
	Classes                              []Traffic
}

// Stats reads the counters.
func (n *Node) Stats() Stats {
	t := n.exchange.stats()
	sent, received := n.sent.Load(), n.received.Load()
	return Stats{
		BytesSent: int64(t.BytesSent), BytesReceived: int64(t.BytesReceived),
		ParamsSent: int64(t.ClassSent[0]), GradientsSent: int64(t.ClassSent[1]), StateSent: int64(t.ClassSent[2]),
		PayloadRaw: int64(t.RawSent), PayloadWire: int64(t.WireSent),
		ControlSent: sent, ControlReceived: received,
		Classes: append(n.exchange.count.list(), Traffic{Class: "control", Sent: sent, Received: received}),
	}
}

var errNoView = errors.New("swarm: there is no view yet: call View first")

// Begin enters the attempt at fence, which must come from the latest View or Next, and discards the data of older
// attempts. sink receives the incoming data. The returned context ends when the log ends the attempt or the attempt
// fails on this member. Its cause wraps ErrAttempt, as do all later errors of the attempt's collectives.
func (n *Node) Begin(ctx context.Context, fence uint64, sink Sink) (context.Context, error) {
	n.mu.Lock()
	view, now, err := n.view, n.fence, n.err
	n.mu.Unlock()
	switch {
	case err != nil:
		return nil, err
	case view == nil:
		return nil, errNoView
	case fence != now:
		return nil, fmt.Errorf("swarm: Begin of attempt %d, the log's last entry began %d", fence, now)
	}
	ids := make([]uint64, len(view.Members))
	for r, m := range view.Members {
		ids[r] = m.ID
	}
	return n.exchange.begin(ctx, fence, ids, sink)
}

// AllGather sends this member's part (mine) to every other rank r for which takes[r] is true, or to all if takes is
// nil. It fills parts[r] with the data from rank r. Any part may be empty, and a member that only sends passes empty
// parts. width is the element size in bytes. tag identifies the collective within the attempt. All members must make
// the same calls in the same order, with the same values of tag and takes.
//
// AllGather itself returns immediately. wait() blocks until all parts have arrived; don't touch them until then.
// given() blocks until all receivers have this member's part; don't modify it until then. An error from either means
// that the attempt has ended.
func (n *Node) AllGather(
	ctx context.Context, tag uint32, width int, mine []byte, takes []bool, parts [][]byte,
) (wait, given func() error) {
	return n.exchange.allGather(ctx, tag, width, mine, takes, parts)
}

// Speed returns this member's measured sending rate to all others combined, in bytes per second, or 0 if unknown.
func (n *Node) Speed() float64 { return n.exchange.speed() }

// InFlight returns, by rank, how long gradients were in transit to each member during the current attempt.
func (n *Node) InFlight() []time.Duration { return n.exchange.inFlight() }

// Give sends parts[r] to the sink of every other rank r, skipping empty parts. Elements are 4 bytes wide. count is the
// number of microbatches summed in them, at least 1.
//
// Give returns at once. wait blocks until every receiver has its part; don't modify parts until then. An error from
// wait means that the attempt has ended.
func (n *Node) Give(ctx context.Context, kind Kind, tag uint32, parts [][]byte, count int) (wait func() error) {
	return n.exchange.give(ctx, kind, tag, parts, count)
}
