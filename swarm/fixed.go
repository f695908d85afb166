package swarm

import (
	"context"
	"errors"
	"fmt"

	"shoal/swarm/codec"
)

// Fixed runs a Node's collectives among a fixed set of members, for benchmarks. It has no log, so its callers decide
// when an attempt begins.
type Fixed struct {
	x       *exchange
	members []uint64 // by rank
}

// NewFixed starts the member with the given rank. members lists at least 2 members in rank order, and all of them must
// pass the same run. Call Close when done.
func NewFixed(t Transport, run string, rank int, members []Contact, packing codec.Packing) (*Fixed, error) {
	switch {
	case len(members) < 2:
		return nil, errors.New("swarm: collectives need at least 2 members")
	case rank < 0 || rank >= len(members):
		return nil, fmt.Errorf("swarm: rank %d of %d members", rank, len(members))
	}
	f := &Fixed{}
	for r := range members {
		f.members = append(f.members, uint64(r+1))
	}
	x, err := newExchange(exchangeConfig{Transport: t, Run: run, Self: f.members[rank], Packing: packing})
	if err != nil {
		return nil, err
	}
	f.x = x
	for r, m := range members {
		x.add(exchangeMember{ID: f.members[r], Peer: m.Peer, Addrs: m.Addrs})
	}
	return f, nil
}

// Begin enters an attempt, like Node.Begin. Attempt numbers start at 1 and must increase.
func (f *Fixed) Begin(ctx context.Context, attempt uint64, sink Sink) (context.Context, error) {
	return f.x.begin(ctx, attempt, f.members, sink)
}

// AllGather is like Node.AllGather, with every member receiving.
func (f *Fixed) AllGather(
	ctx context.Context, tag uint32, width int, mine []byte, parts [][]byte,
) (wait, given func() error) {
	return f.x.allGather(ctx, tag, width, mine, nil, parts)
}

// Give is like Node.Give.
func (f *Fixed) Give(ctx context.Context, kind Kind, tag uint32, parts [][]byte, count int) (wait func() error) {
	return f.x.give(ctx, kind, tag, parts, count)
}

// Close closes all streams and waits for their goroutines.
func (f *Fixed) Close() { f.x.close() }
