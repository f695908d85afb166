//go:build !js

package peer

import (
	"context"
	"crypto/hmac"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	pbv2 "github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/pb"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/relay"
	ma "github.com/multiformats/go-multiaddr"
	"golang.org/x/time/rate"
)

const (
	relayBuffer     = 64 << 10 // bytes that a circuit copies at a time, in each direction
	circuitsPerPeer = 320      // for a site's 256 volunteers and 32 members, plus room for redials

	usualUplink = 20e6 / 8 // bytes per second; assumed until the line has been measured
)

// relayService is a daemon's state as a relay. See [Note: circuits].
type relayService struct {
	host   *Host
	public bool          // see Config.Public
	page   string        // see Config.Page
	carry  float64       // see Config.Carry
	limit  *rate.Limiter // nil: no limit

	member       atomic.Pointer[func(peer string) bool]
	uplink       atomic.Pointer[func() float64]
	circuits     atomic.Int64
	reservations atomic.Int64
	bytes        atomic.Int64

	mu     sync.Mutex
	guests map[peer.ID]guest // the connected peers that have checked in
}

type guest struct {
	passed  bool // it has shown a valid pass
	deposit *deposit
}

// startRelay starts the relay service. Any connected peer may make a reservation, which costs a few bytes. AllowConnect
// decides who gets a circuit, and metered how much it carries.
func (h *Host) startRelay(s settings) error {
	r := &h.daemon.relay
	r.host, r.public, r.page, r.carry, r.guests = h, s.Public, s.Page, s.Carry, map[peer.ID]guest{}
	if s.Carry > 0 {
		r.limit = newLimiter(s.Carry)
	}
	h.host.Network().Notify(&network.NotifyBundle{DisconnectedF: r.disconnected})
	limits := relay.DefaultResources()
	limits.Limit = nil
	limits.BufferSize = relayBuffer
	limits.MaxCircuits = circuitsPerPeer
	limits.MaxReservations = h.maxPeers
	limits.MaxReservationsPerIP, limits.MaxReservationsPerASN = h.maxPeers, h.maxPeers
	service, err := relay.New(meteredHost{h.host, r}, relay.WithResources(limits), relay.WithACL(r),
		relay.WithMetricsTracer(r),
		// The guest already knows our addresses, and they would not fit in the answer.
		relay.WithReservationAddressFilter(func(ma.Multiaddr) bool { return false }))
	if err != nil {
		return fmt.Errorf("peer: relay: %w", singleLine{err})
	}
	if !h.beforeClose(func() { service.Close() }) {
		service.Close()
		return ErrClosed
	}
	handleRequests(h, checkInProtocol, r.answerCheckIn)
	handleRequests(h, probeProtocol, r.answerProbe)
	handleRequests(h, findProtocol, r.answerFind)
	return nil
}

// RelayFor names the members of this daemon's run. The daemon carries their circuits, and believes them when they say
// that a peer has ended. The callback must be fast. In a browser RelayFor has no effect.
func (h *Host) RelayFor(member func(peer string) bool) { h.daemon.relay.member.Store(&member) }

// SetUplink tells the daemon how to learn the speed of its line, in bytes per second, or 0 while that is unknown. Peers
// prefer the carrier whose line has the most room.
func (h *Host) SetUplink(speed func() float64) { h.daemon.relay.uplink.Store(&speed) }

func (h *Host) isMember(peer string) bool {
	member := h.daemon.relay.member.Load()
	return member != nil && (*member)(peer)
}

// Relaying returns this daemon's relay statistics.
func (h *Host) Relaying() Relaying {
	r := &h.daemon.relay
	full, _ := r.load()
	return Relaying{Circuits: int(r.circuits.Load()), Peers: int(r.reservations.Load()), Bytes: r.bytes.Load(),
		MostPeers: h.maxPeers, MostCircuits: circuitsPerPeer, Full: full}
}

// known reports whether a peer is a member or has shown a pass.
func (r *relayService) known(id peer.ID) bool {
	r.mu.Lock()
	passed := r.guests[id].passed
	r.mu.Unlock()
	return passed || r.host.isMember(id.String())
}

// carries reports whether a peer's circuits are free of the limits for strangers.
func (r *relayService) carries(id peer.ID) bool { return r.carry >= 0 && r.known(id) }

// load estimates how busy the line is. A member sends about as much to each other member, and a circuit takes twice
// that, once for each direction. Only a member without Config.Carry is ever full.
func (r *relayService) load() (full bool, room float64) {
	own, carried := 0.0, 2*float64(r.circuits.Load())
	for _, id := range r.host.host.Network().Peers() {
		if r.host.isMember(id.String()) {
			own++
		}
	}
	if r.carry > 0 {
		return false, 2 * r.carry / (carried + 2)
	}
	line := usualUplink
	if speed := r.uplink.Load(); speed != nil {
		if measured := (*speed)(); measured > 0 {
			line = measured
		}
	}
	return own > 0 && carried >= own, 2 * line / (own + carried + 2)
}

func (r *relayService) answerCheckIn(ctx context.Context, c network.Conn, q checkInRequest) checkInAnswer {
	if throughCircuit(c) {
		return checkInAnswer{}
	}
	id, valid := c.RemotePeer(), r.host.Token()
	if l := r.host.run.Load(); l != nil {
		valid = l.Secret
	}
	want := pass(valid, id, r.host.host.ID())
	r.mu.Lock()
	g := r.guests[id]
	g.passed = slices.ContainsFunc(q.Passes, func(p []byte) bool { return hmac.Equal(p, want) })
	if q.Deposit != nil && (g.passed || r.public) && len(q.Deposit.Key)+len(q.Deposit.Sealed) <= maxDeposit {
		g.deposit = q.Deposit
	}
	if !c.IsClosed() {
		r.guests[id] = g
	}
	r.mu.Unlock()
	a := checkInAnswer{Carries: r.carries(id), Seen: remoteIP(c)}
	if a.Carries {
		a.Page = r.page
	}
	// Only the guest's own address, so that nobody can aim this at others. A WebSocket may have a proxy's address.
	if q.Knock != 0 && (g.passed || r.public) && kindOf(c.RemoteMultiaddr()) != kindWS {
		a.Open = knock(ctx, netip.AddrPortFrom(a.Seen, q.Knock).String(), knockTimeout) == Accepted
	}
	a.Now = time.Now()
	return a
}

func (r *relayService) answerProbe(ctx context.Context, c network.Conn, q probeRequest) (a probeAnswer) {
	h, from := r.host, c.RemotePeer()
	if !r.introduces(from, q.Peer) {
		return a
	}
	to := h.direct(q.Peer)
	if to == nil {
		ports := h.ends.ports(q.Peer, h.host.Peerstore().Addrs(q.Peer))
		a.Ended = r.known(from) && len(ports) > 0 && h.best(q.Peer) == nil && refusedByAll(ctx, ports)
		return a
	}
	r.mu.Lock()
	_, checkedIn := r.guests[q.Peer]
	r.mu.Unlock()
	if !checkedIn {
		return a
	}
	_, err := h.ping(ctx, to, h.patience.Limit(probeTime))
	a.Reaches, a.Carries = err == nil, r.carries(from) && r.carries(q.Peer)
	a.Full, a.Room = r.load()
	return a
}

// introduces reports whether two peers may have a circuit. A member doesn't serve two strangers.
func (r *relayService) introduces(a, b peer.ID) bool {
	if r.page != "" && (r.isTab(a) || r.isTab(b)) { // it can't punch holes, so an introduction is of no use
		return r.carries(a) && r.carries(b)
	}
	return r.public || r.known(a) || r.known(b)
}

// isTab reports whether a peer is connected in a browser's way.
func (r *relayService) isTab(id peer.ID) bool {
	c := r.host.direct(id)
	return c != nil && slices.Contains([]kind{kindWS, kindWebTransport}, kindOf(c.RemoteMultiaddr()))
}

func (r *relayService) disconnected(n network.Network, c network.Conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if n.Connectedness(c.RemotePeer()) != network.Connected {
		delete(r.guests, c.RemotePeer())
	}
}

// AllowReserve implements relay.ACLFilter.
func (r *relayService) AllowReserve(peer.ID, ma.Multiaddr) bool { return true }

// AllowConnect implements relay.ACLFilter. A circuit never passes through another one.
func (r *relayService) AllowConnect(from peer.ID, _ ma.Multiaddr, to peer.ID) bool {
	return r.introduces(from, to) && r.host.direct(to) != nil
}

// The following methods implement relay.MetricsTracer.

func (r *relayService) ConnectionOpened()              { r.circuits.Add(1) }
func (r *relayService) ConnectionClosed(time.Duration) { r.circuits.Add(-1) }
func (r *relayService) ReservationClosed(n int)        { r.reservations.Add(int64(-n)) }
func (r *relayService) BytesTransferred(n int)         { r.bytes.Add(int64(n)) }
func (r *relayService) ReservationAllowed(renewal bool) {
	if !renewal {
		r.reservations.Add(1)
	}
}
func (r *relayService) RelayStatus(bool)                      {}
func (r *relayService) ConnectionRequestHandled(pbv2.Status)  {}
func (r *relayService) ReservationRequestHandled(pbv2.Status) {}
