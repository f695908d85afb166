package swarm

import (
	"context"
	"errors"
	"net"
)

// ErrRefused is wrapped by Open's error when a peer's process has ended: its machine refuses connections at the
// addresses where the peer was reached before. A Transport must be certain of this, because the member then counts as
// dead at once (docs/internals/protocol.md, rule 13).
var ErrRefused = errors.New("swarm: connection refused")

// ErrNoRun is wrapped by Open's error when a peer has no handler for the protocol. The peer is in no run, is about to
// rejoin, or speaks another version.
var ErrNoRun = errors.New("swarm: the peer is in no run of this version")

// Transport is what swarm needs from the network; peer.Host is one. Streams are net.Conns with working deadlines.
// Closing one tears down both directions at once. A peer is named by its libp2p peer id in text form.
type Transport interface {
	// Self returns this peer's id. Addrs returns the multiaddrs at which others can dial it.
	Self() string
	Addrs() []string
	// Open dials peer at addrs and at any known addresses, and opens a stream for protocol. See ErrRefused and
	// ErrNoRun.
	Open(ctx context.Context, peer string, addrs []string, protocol string) (net.Conn, error)
	// Drop closes the connection to peer, if there is one. Its streams end locally even if the other side never
	// notices, and the next Open dials again.
	Drop(peer string)
	// Handle registers f for incoming streams of protocol. Each call of f runs in its own goroutine and owns the
	// stream. A nil f removes the handler.
	Handle(protocol string, f func(peer string, stream net.Conn))
}
