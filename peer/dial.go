package peer

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
)

const (
	// How long new streams avoid a circuit, in the hope of a direct connection. A stream that moves has to send its data
	// again, and a limited circuit can't carry much at all.
	firstWait   = 1500 * time.Millisecond // from first meeting the peer
	limitedWait = 4 * time.Second         // from the opening of a limited circuit
)

// dialResult is the outcome of one way to dial.
type dialResult struct {
	conn network.Conn
	err  error
}

// connect returns the connection for a new stream, and dials if there is none. points are the peer's meeting points.
func (h *Host) connect(ctx context.Context, id peer.ID, points []peer.AddrInfo) (network.Conn, error) {
	for {
		changed := h.connsChanged.next()
		c := h.best(id)
		if c == nil {
			var err error
			if c, err = h.dial(ctx, id, points); err != nil {
				return nil, err
			}
		}
		if !throughCircuit(c) {
			return c, nil
		}
		until := recall[time.Time](h, id, metKey).Add(firstWait)
		if h.limited(c) {
			until = c.Stat().Opened.Add(limitedWait)
		}
		select {
		case <-changed:
		case <-time.After(time.Until(until)):
			return c, nil
		case <-ctx.Done():
			return c, nil // opening the stream reports the error
		}
	}
}

// dial tries the peer's own addresses and, after a head start, a circuit. It returns the first connection, even one
// that the peer opened. It tries circuits again for as long as the direct dial lasts, because a newcomer may not have
// its reservations yet.
func (h *Host) dial(ctx context.Context, id peer.ID, points []peer.AddrInfo) (network.Conn, error) {
	// A dial outlasts its caller for a moment. If both ends dial, and each cancels on seeing the other's connection,
	// neither connection survives.
	dialling, cancel := context.WithCancel(h.ctx)
	linger := time.Duration(0)
	defer func() { time.AfterFunc(linger, cancel) }()
	start := func(way func() (network.Conn, error)) <-chan dialResult {
		result := make(chan dialResult, 1)
		if !h.background(func() { c, err := way(); result <- dialResult{c, err} }) {
			result <- dialResult{err: ErrClosed}
		}
		return result
	}
	direct := start(func() (network.Conn, error) { return h.dialDirect(dialling, id) })
	var carried <-chan dialResult
	var directErr, circuitErr error
	wait := h.patience.Limit(headStart)
	if recall[bool](h, id, detourKey) {
		wait = 0
	}
	for due := time.After(wait); ; {
		changed := h.connsChanged.next()
		if c := h.best(id); c != nil {
			linger = crossing
			return c, nil
		}
		var r dialResult
		select {
		case <-changed:
		case <-due:
			due, carried = nil, start(func() (network.Conn, error) { return h.dialCircuit(dialling, id, points) })
		case r = <-direct:
			if direct, directErr = nil, r.err; carried == nil {
				due = time.After(0)
			}
		case r = <-carried:
			if carried, circuitErr = nil, r.err; direct != nil {
				due = time.After(h.patience.Limit(headStart))
			} else if r.err != nil {
				return nil, h.dialFailed(ctx, id, directErr, circuitErr)
			}
		case <-ctx.Done():
			if directErr == nil {
				directErr = ctx.Err()
			}
			return nil, h.dialFailed(ctx, id, directErr, circuitErr)
		}
		if r.conn != nil {
			linger = crossing
			return r.conn, nil
		}
		if errors.Is(r.err, ErrRefused) {
			return nil, r.err
		}
	}
}

// dialFailed combines the errors of both ways into one line.
func (h *Host) dialFailed(ctx context.Context, id peer.ID, direct, circuit error) error {
	err := dialError(ctx, id, h.host.Peerstore().Addrs(id), direct)
	if circuit == nil || errors.Is(circuit, errNoCarrier) {
		return err
	}
	return fmt.Errorf("%w, and %w", err, circuit)
}
