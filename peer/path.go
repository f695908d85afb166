package peer

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
)

const (
	// headStart is how long a path gets to answer before another one is tried. It grows when all peers answer slowly.
	headStart = 300 * time.Millisecond
	// crossing is how far apart two connections may open if both ends dial at once.
	crossing = time.Second
)

// Path describes how a peer is reached.
type Path struct {
	Connected bool
	Carrier   string // id of the peer that carries the connection; "" if it is direct
	Limited   bool   // the carrier allows only enough traffic to arrange a direct connection
}

// Path returns the path that Open would use without dialling.
func (h *Host) Path(peerID string) Path {
	id, _ := parsePeer(peerID) // an invalid id has no connections
	c := h.best(id)
	if c == nil {
		return Path{}
	}
	if relay, ok := relayOf(c.RemoteMultiaddr()); ok {
		return Path{Connected: true, Carrier: relay.String(), Limited: h.limited(c)}
	}
	return Path{Connected: true}
}

// Ping returns the round-trip time to a connected peer.
func (h *Host) Ping(ctx context.Context, peerID string) (time.Duration, error) {
	id, _ := parsePeer(peerID)
	c := h.best(id)
	if c == nil {
		return 0, ErrUnreachable
	}
	return h.ping(ctx, c, requestTimeout)
}

// Broken reports whether the connection to a peer is silent although a third peer still reaches it. If so, the caller
// should Drop the peer, and the next Open finds another path. It is for peers that have gone quiet: when a cable is
// pulled, nothing arrives and nothing is reset.
func (h *Host) Broken(ctx context.Context, peerID string) bool {
	id, _ := parsePeer(peerID)
	c := h.best(id)
	if c == nil {
		return false
	}
	if _, err := h.ping(ctx, c, h.patience.Limit(headStart)); err == nil {
		return false
	}
	carrier, _ := relayOf(c.RemoteMultiaddr())
	others := slices.DeleteFunc(h.reservations.held(), func(c network.Conn) bool { return c.RemotePeer() == carrier })
	if _, err := h.chooseCarrier(ctx, id, others); err != nil || h.best(id) != c {
		return false
	}
	h.remember(id, detourKey, true)
	return true
}

// best returns the connection for new streams to a peer, or nil. Among circuits, both ends choose the same one.
func (h *Host) best(id peer.ID) network.Conn {
	conns := slices.DeleteFunc(h.host.Network().ConnsToPeer(id), network.Conn.IsClosed)
	if len(conns) == 0 {
		return nil
	}
	rank := func(c network.Conn) kind {
		if k := kindOf(c.RemoteMultiaddr()); k != kindCircuit || dialled(c) == (h.host.ID() < id) {
			return k
		}
		return kindOther
	}
	return slices.MinFunc(conns, func(a, b network.Conn) int { return cmp.Compare(rank(a), rank(b)) })
}

// direct returns the best connection to a peer, or nil if there is no direct one.
func (h *Host) direct(id peer.ID) network.Conn {
	if c := h.best(id); c != nil && !throughCircuit(c) {
		return c
	}
	return nil
}

// dialled reports whether this end opened a connection.
func dialled(c network.Conn) bool { return c.Stat().Direction == network.DirOutbound }

// Keys of what the peerstore remembers about a peer. It forgets them a minute after the last connection.
const (
	metKey    = "shoal/met"    // time.Time: when the first connection opened
	detourKey = "shoal/detour" // bool: the last direct path failed, so don't wait for it
)

func (h *Host) remember(id peer.ID, key string, value any) {
	_ = h.host.Peerstore().Put(id, key, value) // a store in memory can't fail
}

func recall[T any](h *Host, id peer.ID, key string) T {
	value, _ := h.host.Peerstore().Get(id, key) // nil if there is none
	typed, _ := value.(T)
	return typed
}

// connected is called by libp2p for each new connection.
func (h *Host) connected(_ network.Network, c network.Conn) {
	id := c.RemotePeer()
	if recall[time.Time](h, id, metKey).IsZero() {
		h.remember(id, metKey, time.Now())
	}
	h.remember(id, detourKey, h.direct(id) == nil)
	h.connsChanged.signal()
	h.background(func() {
		if !dialled(c) {
			h.closeStale(c)
		}
		if throughCircuit(c) {
			h.tend(c)
		}
	})
}

// closeStale closes a peer's older connections if they don't answer. The peer has just dialled again, so it has
// probably given up on them, and its reset never arrived.
func (h *Host) closeStale(fresh network.Conn) {
	for _, c := range h.host.Network().ConnsToPeer(fresh.RemotePeer()) {
		// A circuit that a direct connection replaces is not stale: tend closes it.
		if fresh.Stat().Opened.Sub(c.Stat().Opened) < crossing || throughCircuit(c) && !throughCircuit(fresh) {
			continue
		}
		if _, err := h.ping(h.ctx, c, h.patience.Limit(headStart)); err != nil && !fresh.IsClosed() {
			h.log.Debug("closing a silent connection", "peer", short(c.RemotePeer()), "addr", c.RemoteMultiaddr())
			c.Close()
		}
	}
}

// event lets goroutines wait for something that happens repeatedly.
type event struct {
	mu sync.Mutex
	c  chan struct{}
}

// next returns a channel that the next signal closes.
func (e *event) next() <-chan struct{} {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.c == nil {
		e.c = make(chan struct{})
	}
	return e.c
}

func (e *event) signal() {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.c != nil {
		close(e.c)
		e.c = nil
	}
}
