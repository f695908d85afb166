package swarm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"shoal/swarm/wire"
)

// [Note: two relays] A member that can't reach another asks a third member, the carrier, to forward the stream. This
// file asks, relay_carry.go forwards, and relay_seek.go switches between direct and carried paths.
//
// Package peer also relays, with libp2p circuits (peer/circuit.go), to solve a different problem. A circuit gives an
// address to a browser, which can't listen. It needs a reservation that the target made in advance, and only browsers
// make one, so no circuit leads to a daemon. This relay covers any two members whose path is missing or has failed,
// such as two daemons behind NAT. It lives in swarm because it works with the failure detector:
//
//   - Missing heartbeats reveal a silent path while the transport still considers the connection open. The stream moves
//     to a carrier before the member is declared dead.
//   - The carrier passes ErrRefused back, so a death behind a carrier is still detected at once.
//   - When the log removes a frozen carrier, its streams are reset and find another path.
//
// Unlike a circuit, a carried stream is encrypted per hop, and the target trusts the carrier to name the sender.

const (
	directHeadStart = 300 * time.Millisecond  // how long to try the direct path before asking for a carrier
	maxAsking       = 4                       // concurrent searches for a carrier
	maxCarriers     = 3                       // members asked in one search
	relayDial       = 1200 * time.Millisecond // timeout for the whole path through one carrier
)

// carriedConn is a stream that goes through a carrier. It is reset if the carrier is removed from the run.
type carriedConn struct {
	net.Conn
	n   *Node
	via uint64
}

// Close implements net.Conn.
func (c *carriedConn) Close() error {
	c.n.untrack(c.via, c.Conn)
	return c.Conn.Close()
}

// opened is the result of opening a stream.
type opened struct {
	conn net.Conn
	err  error
}

// final reports whether trying another path is pointless, because the peer has answered or is known to be dead.
func (o opened) final() bool {
	return o.err == nil || errors.Is(o.err, ErrRefused) || errors.Is(o.err, ErrNoRun)
}

// open opens a stream to a member. If the direct path fails or is slow, it asks other members in turn to carry the
// stream. Every call tries the direct path first.
func (n *Node) open(ctx context.Context, to exchangeMember, protocol string) (net.Conn, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	failed := make(chan struct{}) // closed when the direct path has failed
	direct := n.race(ctx, func() (net.Conn, error) {
		return n.cfg.Transport.Open(ctx, to.Peer, to.Addrs, protocol)
	})
	carried := n.race(ctx, func() (net.Conn, error) {
		if err := n.awaitDirect(ctx, failed); err != nil {
			return nil, err
		}
		if protocol == wire.DataProtocol && n.reaches(to.ID) {
			return nil, fmt.Errorf("peer %s is reached directly", Short(to.Peer))
		}
		return n.openCarried(ctx, to, protocol)
	})
	var err error
	for range 2 {
		select {
		case r := <-direct:
			if r.final() {
				return r.conn, r.err
			}
			err, direct = r.err, nil
			close(failed)
		case r := <-carried:
			if r.final() {
				return r.conn, r.err
			}
			err, carried = cmp.Or(err, r.err), nil
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
	return nil, err
}

// awaitDirect waits until the direct path has failed or has used up its head start.
func (n *Node) awaitDirect(ctx context.Context, failed <-chan struct{}) error {
	begin := time.Now()
	for {
		left := n.patience.limit(directHeadStart) - time.Since(begin) // the limit may have grown
		if left <= 0 {
			return nil
		}
		timer := time.NewTimer(left)
		defer timer.Stop()
		select {
		case <-failed:
			return nil
		case <-timer.C:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// race opens a stream in the background. If ctx ends before the result is received, it closes the stream.
func (n *Node) race(ctx context.Context, open func() (net.Conn, error)) <-chan opened {
	result := make(chan opened)
	n.tasks.Go(func() {
		conn, err := open()
		select {
		case result <- opened{conn, err}:
		case <-ctx.Done():
			if conn != nil {
				conn.Close()
			}
		}
	})
	return result
}

// openCarried asks a few directly reachable members, one at a time, to carry a stream.
func (n *Node) openCarried(ctx context.Context, to exchangeMember, protocol string) (conn net.Conn, err error) {
	select {
	case n.asking <- struct{}{}:
		defer func() { <-n.asking }()
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	err = fmt.Errorf("peer %s is unreachable, and no member can carry a stream to it", Short(to.Peer))
	for _, via := range n.carriers(to.ID) {
		if conn, err = n.openVia(ctx, via, to, protocol); err == nil || errors.Is(err, ErrRefused) || ctx.Err() != nil {
			break
		}
		n.cfg.Log.Debug("a carrier failed to open a stream", "to", to.Peer, "by", via.Peer, "err", err)
	}
	return conn, err
}

// carriers picks up to maxCarriers directly reachable members to carry a stream. It starts with the leader, and later
// calls for the same target rotate through the rest.
func (n *Node) carriers(to uint64) (list []Member) {
	lead, asked := n.known.Load().leader.ID, 0
	n.call(func() {
		for id, l := range n.links {
			if id != to && l.up.Load() {
				list = append(list, l.to)
			}
		}
		if l := n.links[to]; l != nil {
			asked = l.asked
			l.asked += maxCarriers
		}
	})
	if len(list) == 0 {
		return nil
	}
	leaderFirst(list, lead)
	first := asked % len(list)
	return slices.Concat(list[first:], list[:first])[:min(maxCarriers, len(list))]
}

// openVia opens a stream through one carrier.
func (n *Node) openVia(ctx context.Context, via Member, to exchangeMember, protocol string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, n.patience.limit(relayDial))
	defer cancel()
	m := n.toMember(wire.ControlRelay, to.ID)
	m.Protocol = protocol
	conn, answer, err := n.openRelay(ctx, via, m)
	if err != nil {
		return nil, err
	}
	if answer.Kind != wire.ControlAccept {
		conn.Close()
		return nil, refusedRelay(via.Peer, answer)
	}
	n.cfg.Log.Info("a stream is carried by another member", "to", to.Peer, "by", via.Peer, "protocol", protocol)
	if !n.track(via.ID, conn) { // a stopped carrier resets nothing, so its removal must reset the stream
		conn.Close()
		return nil, fmt.Errorf("peer %s can't carry the stream: it is no longer a member", Short(via.Peer))
	}
	return &carriedConn{conn, n, via.ID}, nil
}

func refusedRelay(by string, answer *wire.Control) error {
	if answer.Have {
		return fmt.Errorf("%w, says peer %s", ErrRefused, Short(by))
	}
	return fmt.Errorf("peer %s can't carry the stream: %s", Short(by), answer.Reason)
}

// openRelay opens a relay stream to a member, sends m and reads the answer.
func (n *Node) openRelay(ctx context.Context, to Member, m *wire.Control) (net.Conn, *wire.Control, error) {
	conn, err := n.cfg.Transport.Open(ctx, to.Peer, to.Addrs, wire.RelayProtocol)
	if err != nil {
		return nil, nil, err
	}
	// conn must not be a named result: this may run after the return
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	answer, err := ask(conn, m)
	if !stop() && err == nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		conn.Close()
		return nil, nil, err
	}
	return conn, answer, nil
}
