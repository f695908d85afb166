package swarm

import (
	"context"
	"fmt"
	"sync"
	"time"

	"shoal/swarm/codec"
	"shoal/swarm/wire"
)

// collective is an operation that a caller can wait for. The exchange's lock guards it.
type collective interface {
	left() int        // number of members still outstanding
	lacks(r int) bool // whether rank r is one of them
}

// gather is an all-gather that this member has posted.
type gather struct {
	width   int
	parts   [][]byte // by source
	got     []uint64 // bytes that have arrived, by source
	missing int      // sources whose part is incomplete
}

func (g *gather) left() int        { return g.missing }
func (g *gather) lacks(r int) bool { return g.got[r] < uint64(len(g.parts[r])) }

// sumKey identifies one of the parts that a source sends with Give.
type sumKey struct {
	kind wire.Kind
	tag  uint32
}

// summand tracks how much of such a part has arrived. The exchange's lock guards it.
type summand struct {
	part, got uint64 // bytes
	count     uint32 // microbatches
}

// piece is one part on its way to one member. It refers to the caller's memory.
type piece struct {
	attempt *attempt
	rank    int         // the receiver's rank
	head    wire.Header // header template, without the chunk's offset and lengths
	data    []byte
	width   int
	packed  *packedChunks // all-gather: shared by the pieces for all members
	sum     *scatter      // the collective that waits for its acknowledgement
	written bool          // fully written to the current stream; guarded by the exchange's lock
}

// scatter tracks the unacknowledged pieces of a collective.
type scatter struct {
	n    int
	owed []bool // by rank
}

func (s *scatter) left() int        { return s.n }
func (s *scatter) lacks(r int) bool { return s.owed[r] }

func (s *scatter) settle(r int) { s.n, s.owed[r] = s.n-1, false }

// post queues a piece for its rank. The lock is held.
func (s *scatter) post(p *piece) {
	s.n, s.owed[p.rank] = s.n+1, true
	p.sum = s
	p.attempt.links[p.rank].out[p.head.Kind.Class()-wire.Params].put(p)
}

// packedChunks caches this member's packed part of an all-gather, so that it is packed once for all receivers. It lives
// as long as a piece refers to it.
type packedChunks struct {
	mu     sync.Mutex
	chunks []packedChunk
}

type packedChunk struct {
	bytes []byte // nil: not made yet
	took  time.Duration
}

// get returns chunk i in packed form, packing raw on first use. The result is read-only.
func (p *packedChunks) get(i int, raw []byte, width int) (packedChunk, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c := &p.chunks[i]
	if c.bytes == nil {
		start := time.Now()
		b, err := codec.Pack(make([]byte, 0, codec.MaxPacked(len(raw), width)), raw, width)
		if err != nil {
			return packedChunk{}, err
		}
		*c = packedChunk{bytes: b, took: time.Since(start)}
	}
	return *c, nil
}

// failed returns the wait function for a collective that couldn't start.
func failed(err error) func() error { return func() error { return err } }

// posting returns the attempt to post a collective in. The lock is held.
func (x *exchange) posting(what string, parts [][]byte) (*attempt, error) {
	switch {
	case x.closed:
		return nil, fmt.Errorf("%s: %w", what, ErrClosed)
	case x.now == nil:
		return nil, fmt.Errorf("swarm: %s before the first attempt has begun", what)
	case x.now.err != nil:
		return nil, fmt.Errorf("%s of attempt %d: %w", what, x.now.fence, x.now.err)
	case len(parts) != len(x.now.links):
		return nil, fmt.Errorf("swarm: %s with %d parts among %d members", what, len(parts), len(x.now.links))
	}
	return x.now, nil
}

// allGather implements Node.AllGather.
func (x *exchange) allGather(
	ctx context.Context, tag uint32, width int, mine []byte, takes []bool, parts [][]byte,
) (wait, given func() error) {
	what := fmt.Sprintf("all-gather %d", tag)
	x.mu.Lock()
	defer x.mu.Unlock()
	a, err := x.posting(what, parts)
	if err == nil && takes != nil && len(takes) != len(parts) {
		err = fmt.Errorf("swarm: %s: takes lists %d members, want %d", what, len(takes), len(parts))
	}
	if err == nil && a.gathers[tag] != nil {
		err = fmt.Errorf("swarm: %s of attempt %d was posted twice", what, a.fence)
	}
	if err != nil {
		return failed(err), failed(err)
	}
	s := &scatter{owed: make([]bool, len(parts))}
	g := &gather{width: width, parts: parts, got: make([]uint64, len(parts))}
	shared := &packedChunks{chunks: make([]packedChunk, (len(mine)+sentChunk-1)/sentChunk)}
	head := wire.Header{Kind: wire.KindParams, Tag: tag, Fence: a.fence, Part: uint64(len(mine))}
	for r, l := range a.links {
		if l == nil {
			g.got[r] = uint64(len(parts[r]))
			continue
		}
		if len(parts[r]) > 0 {
			g.missing++
		}
		if (takes == nil || takes[r]) && len(mine) > 0 {
			s.post(&piece{attempt: a, rank: r, head: head, data: mine, width: width, packed: shared})
		}
	}
	a.gathers[tag] = g
	x.change.Broadcast()
	wait = func() error { return x.wait(ctx, a, what, g) }
	given = func() error { return x.wait(ctx, a, what, s) }
	return wait, given
}

// give implements Node.Give.
func (x *exchange) give(ctx context.Context, kind Kind, tag uint32, parts [][]byte, count int) (wait func() error) {
	what := fmt.Sprintf("giving %s %d", kind, tag)
	x.mu.Lock()
	defer x.mu.Unlock()
	a, err := x.posting(what, parts)
	if err != nil {
		return failed(err)
	}
	if !wire.Kind(kind).Counted() || tag >= maxTag || count < 1 || count > wire.MaxMicrobatches {
		return failed(fmt.Errorf("swarm: %s with %d microbatches: tags are 0 to %d, microbatches 1 to %d",
			what, count, maxTag-1, wire.MaxMicrobatches))
	}
	s := &scatter{owed: make([]bool, len(parts))}
	for r, l := range a.links {
		if l == nil || len(parts[r]) == 0 {
			continue
		}
		head := wire.Header{Kind: wire.Kind(kind), Tag: tag, Fence: a.fence, Part: uint64(len(parts[r])),
			Microbatches: uint32(count)}
		s.post(&piece{attempt: a, rank: r, head: head, data: parts[r], width: sumWidth})
	}
	return func() error { return x.wait(ctx, a, what, s) }
}
