package peer

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/p2p/net/swarm"
	ma "github.com/multiformats/go-multiaddr"
)

// [Note: circuits]
//
// A browser can't be dialled, and neither can most machines behind a router. So every daemon is also a relay (libp2p's
// circuit relay v2): it carries connections, called circuits, between peers that are connected to it. It can't read
// them, because they are encrypted end to end.
//
// A peer makes a reservation at each daemon that it reaches directly (reserve.go). A relay that anybody can dial is a
// meeting point, and appears in the peer's addresses as "RELAY-ADDRESS/p2p/RELAY-ID/p2p-circuit" (meet.go). If a direct
// dial is slow or fails (dial.go), the dialler asks its relays which of them reaches the peer, and chooses one
// (carrier.go). Both ends then use the circuit to arrange a direct connection (punch.go), and close it once they have
// one.

const (
	circuitTimeout = 3 * time.Second // for opening a circuit through a relay that has just reached the peer

	// ownTTL is for addresses that are needed for one dial. It must differ from libp2p's TempAddrTTL, because libp2p
	// drops all addresses with that value whenever a peer identifies itself.
	ownTTL = 30 * time.Second
)

// Relaying describes the traffic that a daemon carries for peers that can't reach each other directly.
type Relaying struct {
	Circuits int   `json:"circuits"` // relayed connections that are open now
	Peers    int   `json:"peers"`    // peers that can be reached through this daemon
	Bytes    int64 `json:"bytes"`    // bytes relayed so far, in both directions

	MostPeers    int `json:"most_peers"`    // the limit on Peers
	MostCircuits int `json:"most_circuits"` // the limit on circuits to and from one peer

	Full bool `json:"full"` // it carries as much as it sends of its own, or more
}

func isCircuit(a ma.Multiaddr) bool { return kindOf(a) == kindCircuit }

// throughCircuit reports whether a connection is carried by a relay.
func throughCircuit(c network.Conn) bool { return isCircuit(c.RemoteMultiaddr()) }

// relayOf returns the relay in a circuit address.
func relayOf(a ma.Multiaddr) (peer.ID, bool) {
	if !isCircuit(a) || len(a) < 2 {
		return "", false
	}
	id, err := peer.IDFromBytes(a[len(a)-2].RawValue())
	return id, err == nil && a[len(a)-2].Protocol().Code == ma.P_P2P
}

// circuitVia returns a circuit address through relay. addr is the relay's address, or nil if that is already known.
func circuitVia(addr ma.Multiaddr, relay peer.ID) ma.Multiaddr {
	return ma.Join(addr, ma.StringCast(fmt.Sprintf("/p2p/%s/p2p-circuit", relay)))
}

// splitAddrs separates a peer's own addresses from its meeting points.
func splitAddrs(addrs []ma.Multiaddr) (own []ma.Multiaddr, points []peer.AddrInfo) {
	for _, a := range addrs {
		relay, ok := relayOf(a)
		if !ok {
			own = append(own, a)
			continue
		}
		i := slices.IndexFunc(points, func(p peer.AddrInfo) bool { return p.ID == relay })
		if i < 0 {
			i, points = len(points), append(points, peer.AddrInfo{ID: relay})
		}
		if at := a[:len(a)-2]; len(at) > 0 {
			points[i].Addrs = append(points[i].Addrs, at)
		}
	}
	return own, points
}

// limited reports whether a connection goes through a relay that treats this peer as a stranger.
func (h *Host) limited(c network.Conn) bool {
	relay, ok := relayOf(c.RemoteMultiaddr())
	return ok && h.reservations.limits(relay)
}

// dialCircuit opens a circuit to a peer. Concurrent callers share one attempt.
func (h *Host) dialCircuit(ctx context.Context, id peer.ID, points []peer.AddrInfo) (network.Conn, error) {
	conn, err, _ := h.searches.Do(string(id), func() (any, error) {
		relay, err := h.findCarrier(ctx, id, points)
		if err != nil {
			return nil, err
		}
		return h.dialThrough(ctx, id, relay)
	})
	if err != nil {
		return nil, err
	}
	return conn.(network.Conn), nil
}

// findCarrier prefers a relay that is connected already and carries without a limit. Otherwise it also tries the peer's
// meeting points.
func (h *Host) findCarrier(ctx context.Context, id peer.ID, points []peer.AddrInfo) (peer.ID, error) {
	h.Settle(ctx)
	best, err := h.chooseCarrier(ctx, id, h.reservations.held())
	points = slices.DeleteFunc(slices.Clone(points), func(p peer.AddrInfo) bool { return p.ID == h.host.ID() })
	if len(points) == 0 || errors.Is(err, ErrRefused) || err == nil && best.Carries {
		return best.relay, err
	}
	if unmet := h.visitAll(ctx, points); unmet != nil && err != nil {
		return "", fmt.Errorf("%w: %w", ErrNoMeetingPoint, unmet)
	}
	if best, err = h.chooseCarrier(ctx, id, h.reservations.held()); errors.Is(err, errNoCarrier) {
		err = ErrNotMet
	}
	return best.relay, err
}

// visitAll gets reservations at meeting points. It fails if none of them answers.
func (h *Host) visitAll(ctx context.Context, points []peer.AddrInfo) (err error) {
	ctx, cancel := context.WithTimeout(ctx, h.patience.Limit(circuitTimeout))
	defer cancel()
	results := make(chan error, len(points))
	for _, p := range points {
		if !h.background(func() { results <- h.visit(ctx, p) }) {
			return ErrClosed
		}
	}
	met := false
	for range points {
		if failed := <-results; failed != nil {
			err = failed
		} else if !met { // a dead meeting point must not hold up the others
			met = true
			defer time.AfterFunc(h.patience.Limit(headStart), cancel).Stop()
		}
	}
	if met {
		return nil
	}
	return err
}

// visit connects to a relay and gets a reservation there.
func (h *Host) visit(ctx context.Context, relay peer.AddrInfo) error {
	h.host.Peerstore().AddAddrs(relay.ID, relay.Addrs, ownTTL)
	conn, err := h.host.Network().DialPeer(network.WithForceDirectDial(ctx, "shoal"), relay.ID)
	if err != nil {
		return errors.New(dialError(ctx, relay.ID, relay.Addrs, err).Error()) // callers ask about the peer, not the relay
	}
	return h.reserve(conn).wait(ctx)
}

// dialThrough opens a circuit through one relay. libp2p dials whatever addresses it knows of a peer, so the peerstore
// holds a circuit address only during this call.
func (h *Host) dialThrough(ctx context.Context, id, relay peer.ID) (network.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*h.patience.Limit(circuitTimeout/2))
	defer cancel()
	addr := circuitVia(nil, relay)
	h.host.Peerstore().AddAddr(id, addr, ownTTL)
	defer h.host.Peerstore().SetAddr(id, addr, 0)
	if s, ok := h.host.Network().(*swarm.Swarm); ok {
		s.Backoff().Clear(id) // the caller decides how often to retry
	}
	conn, err := h.host.Network().DialPeer(ctx, id)
	if err != nil {
		return nil, fmt.Errorf("peer %s opens no circuit to it: %s", short(relay), cause(err))
	}
	return conn, nil
}
