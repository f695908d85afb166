//go:build !js

package peer

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	pbv2 "github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/pb"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/relay"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"
)

const (
	relayBuffer     = 64 << 10 // bytes that a circuit copies at a time, in each direction
	circuitsPerPeer = 64       // one for each of 32 members, plus room for redials

	upgradeTimeout = 5 * time.Second
)

// relaying is a daemon's state as a relay. See [Note: circuits].
type relaying struct {
	member       atomic.Pointer[func(peer string) bool]
	circuits     atomic.Int64
	reservations atomic.Int64
	bytes        atomic.Int64

	mu        sync.Mutex
	direct    map[peer.ID]chan struct{} // closed when the first direct connection arrives
	asking    map[peer.ID]chan struct{} // closed when the dial-back request has been answered
	relayOnly map[string]bool           // connection ids of circuits whose peer cannot dial back
}

// startRelaying starts the relay service. Any connected peer may make a reservation, which costs a few bytes. But the
// relay only connects peers that the RelayFor callback accepts. Their traffic is not limited.
func (h *Host) startRelaying() error {
	r := &h.relaying
	r.direct, r.asking, r.relayOnly = map[peer.ID]chan struct{}{}, map[peer.ID]chan struct{}{}, map[string]bool{}
	h.host.Network().Notify(&network.NotifyBundle{ConnectedF: r.connected, DisconnectedF: r.disconnected})
	limits := relay.DefaultResources()
	limits.Limit = nil
	limits.BufferSize = relayBuffer
	limits.MaxCircuits = circuitsPerPeer
	limits.MaxReservations = h.maxPeers
	limits.MaxReservationsPerIP, limits.MaxReservationsPerASN = h.maxPeers, h.maxPeers
	service, err := relay.New(h.host, relay.WithResources(limits), relay.WithACL(r), relay.WithMetricsTracer(r),
		// The browser already knows our addresses, and they would not fit in the answer.
		relay.WithReservationAddressFilter(func(ma.Multiaddr) bool { return false }))
	if err != nil {
		return fmt.Errorf("peer: relay: %w", singleLine{err})
	}
	if !h.beforeClose(func() { service.Close() }) {
		service.Close()
		return ErrClosed
	}
	return nil
}

// RelayFor makes this daemon relay between the peers that the callback accepts. The callback must be fast. Until
// RelayFor is called, the daemon relays for no one. In a browser it has no effect.
func (h *Host) RelayFor(member func(peer string) bool) { h.relaying.member.Store(&member) }

// Relaying returns this daemon's relay statistics.
func (h *Host) Relaying() Relaying {
	r := &h.relaying
	return Relaying{Circuits: int(r.circuits.Load()), Peers: int(r.reservations.Load()), Bytes: r.bytes.Load(),
		MostPeers: h.maxPeers, MostCircuits: circuitsPerPeer}
}

// AllowReserve implements relay.ACLFilter.
func (r *relaying) AllowReserve(peer.ID, ma.Multiaddr) bool { return true }

// AllowConnect implements relay.ACLFilter.
func (r *relaying) AllowConnect(from peer.ID, _ ma.Multiaddr, to peer.ID) bool {
	member := r.member.Load()
	return member != nil && (*member)(from.String()) && (*member)(to.String())
}

// The following methods implement relay.MetricsTracer.

func (r *relaying) ConnectionOpened()              { r.circuits.Add(1) }
func (r *relaying) ConnectionClosed(time.Duration) { r.circuits.Add(-1) }
func (r *relaying) ReservationClosed(n int)        { r.reservations.Add(int64(-n)) }
func (r *relaying) BytesTransferred(n int)         { r.bytes.Add(int64(n)) }
func (r *relaying) ReservationAllowed(renewal bool) {
	if !renewal {
		r.reservations.Add(1)
	}
}
func (r *relaying) RelayStatus(bool)                      {}
func (r *relaying) ConnectionRequestHandled(pbv2.Status)  {}
func (r *relaying) ReservationRequestHandled(pbv2.Status) {}

// addrs returns the announced and the listening addresses.
func (h *Host) addrs() []ma.Multiaddr {
	own, err := h.host.Network().InterfaceListenAddresses()
	if err != nil { // the interfaces can't be listed, but explicit listen addresses still work
		own = h.host.Network().ListenAddresses()
	}
	return advertised(own, h.announce)
}

// advertised returns the addresses to give to other peers: the announced ones, then the listening ones. They are
// grouped by host, so that a truncated list still has every transport.
func advertised(own, announce []ma.Multiaddr) []ma.Multiaddr {
	own = dialable(own)
	announce = certified(announce, own)
	own = slices.DeleteFunc(own, func(a ma.Multiaddr) bool { return isCircuit(a) || ma.Contains(announce, a) })
	slices.SortStableFunc(own, func(a, b ma.Multiaddr) int {
		if la, lb := manet.IsIPLoopback(a), manet.IsIPLoopback(b); la != lb {
			if lb {
				return -1
			}
			return 1
		}
		return bytes.Compare(a[0].Bytes(), b[0].Bytes())
	})
	all := append(announce, own...)
	return all[:min(len(all), maxLinkAddrs)]
}

// certified adds this peer's certificate hashes to the WebTransport addresses that lack them. If this peer doesn't
// listen on WebTransport, it drops those addresses, because no one could dial them.
func certified(announce, own []ma.Multiaddr) (out []ma.Multiaddr) {
	var hashes ma.Multiaddr
	for _, a := range own {
		if kindOf(a) == kindWebTransport {
			hashes = slices.DeleteFunc(slices.Clone(a), func(c ma.Component) bool { return c.Protocol().Code != ma.P_CERTHASH })
			break
		}
	}
	for _, a := range announce {
		if kindOf(a) == kindWebTransport && len(certHashes(a)) == 0 {
			if a = ma.Join(a, hashes); len(hashes) == 0 {
				continue
			}
		}
		out = append(out, a)
	}
	return out
}

// reserve does nothing, because a daemon needs no relay.
func (h *Host) reserve(context.Context, network.Conn) {}

// connected is called by libp2p for each new connection.
func (r *relaying) connected(_ network.Network, c network.Conn) {
	if throughCircuit(c) {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if there := r.direct[c.RemotePeer()]; there != nil {
		close(there)
		delete(r.direct, c.RemotePeer())
	}
}

func (r *relaying) disconnected(_ network.Network, c network.Conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.relayOnly, c.ID())
}

// upgradeToDirect asks the peer behind a circuit to dial back. It returns the direct connection, or the circuit if that
// fails. Concurrent callers share one request.
func (h *Host) upgradeToDirect(ctx context.Context, circuit network.Conn) network.Conn {
	if !throughCircuit(circuit) {
		return circuit
	}
	r, id := &h.relaying, circuit.RemotePeer()
	ctx, cancel := context.WithTimeout(ctx, upgradeTimeout)
	defer cancel()
	r.mu.Lock()
	if r.relayOnly[circuit.ID()] {
		r.mu.Unlock()
		return circuit
	}
	answered, ask := r.asking[id], false
	if answered == nil {
		answered, ask = make(chan struct{}), true
		r.asking[id], r.direct[id] = answered, make(chan struct{})
	}
	direct := r.direct[id]
	r.mu.Unlock()
	if ask {
		err := h.askToDial(ctx, circuit, direct)
		r.mu.Lock()
		delete(r.asking, id)
		delete(r.direct, id)
		if err != nil && !circuit.IsClosed() {
			r.relayOnly[circuit.ID()] = true
		}
		r.mu.Unlock()
		close(answered)
		if err == nil { // the circuit is unused, because all its users are waiting in this function
			circuit.Close()
		}
		h.log.Debug("asked a peer to dial", "peer", short(id), "err", err)
	}
	select {
	case <-answered:
	case <-ctx.Done():
	}
	for _, c := range h.host.Network().ConnsToPeer(id) {
		if !throughCircuit(c) && !c.IsClosed() {
			return c
		}
	}
	return circuit
}

// askToDial sends this peer's addresses through a circuit, and waits for the other peer to connect directly.
func (h *Host) askToDial(ctx context.Context, circuit network.Conn, direct <-chan struct{}) error {
	s, err := circuit.NewStream(ctx)
	if err != nil {
		return err
	}
	defer s.Reset()
	defer context.AfterFunc(ctx, func() { s.Reset() })()
	if err := negotiate(ctx, s, dialMeProtocol); err != nil {
		return err
	}
	if _, err := io.WriteString(s, strings.Join(h.Addrs(), "\n")); err != nil {
		return err
	}
	if err := s.CloseWrite(); err != nil {
		return err
	}
	answer, err := io.ReadAll(io.LimitReader(s, maxDialMe))
	if err == nil && string(answer) != dialledYou {
		err = fmt.Errorf("it can't dial: %s", oneLine(string(answer)))
	}
	if err != nil {
		return err
	}
	select {
	case <-direct:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
