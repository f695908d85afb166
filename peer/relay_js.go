package peer

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/peerstore"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/client"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"
)

const (
	reserveTimeout = 5 * time.Second
	reserveAgain   = time.Minute // wait before asking again after a refusal
	dialMeTimeout  = 5 * time.Second
)

// relaying holds a browser's reservations, one at each daemon that it has dialled. See [Note: circuits].
type relaying struct {
	mu           sync.Mutex
	reservations map[peer.ID]*reservation
}

// A reservation lets others reach this browser through a daemon. It ends with the connection that requested it.
type reservation struct {
	conn   network.Conn
	asked  chan struct{} // closed when the daemon answers, or after reserveTimeout
	held   bool          // under relaying.mu
	cancel context.CancelFunc
}

// RelayFor has no effect in a browser.
func (h *Host) RelayFor(func(peer string) bool) {}

// Relaying returns the zero value, because a browser is never a relay.
func (h *Host) Relaying() Relaying { return Relaying{} }

func (h *Host) startRelaying() error {
	h.relaying.reservations = map[peer.ID]*reservation{}
	h.host.Network().Notify(&network.NotifyBundle{DisconnectedF: h.relaying.disconnected})
	h.Handle(dialMeProtocol, h.dialAsAsked)
	return nil
}

// reserve asks the daemon at the other end of conn for a reservation and waits for the answer. The reservation is
// renewed until the connection closes.
func (h *Host) reserve(ctx context.Context, conn network.Conn) {
	if throughCircuit(conn) {
		return
	}
	r, id := &h.relaying, conn.RemotePeer()
	r.mu.Lock()
	p := r.reservations[id]
	if p == nil || p.conn.IsClosed() {
		if !h.begin(&h.handlers) {
			r.mu.Unlock()
			return
		}
		if p != nil {
			p.cancel()
		}
		p = &reservation{conn: conn, asked: make(chan struct{})}
		var keeping context.Context
		keeping, p.cancel = context.WithCancel(h.ctx)
		r.reservations[id] = p
		go func() {
			defer h.handlers.Done()
			h.keep(keeping, id, p)
		}()
	}
	r.mu.Unlock()
	select {
	case <-p.asked:
	case <-ctx.Done():
	}
}

// keep requests a reservation and renews it until ctx ends.
func (h *Host) keep(ctx context.Context, id peer.ID, p *reservation) {
	for {
		asking, cancel := context.WithTimeout(ctx, reserveTimeout)
		got, err := client.Reserve(asking, h.host, peer.AddrInfo{ID: id})
		cancel()
		h.relaying.mu.Lock()
		p.held = err == nil
		h.relaying.mu.Unlock()
		if !isClosed(p.asked) {
			close(p.asked)
		}
		wait := reserveAgain
		if err == nil {
			wait = renewAfter(time.Until(got.Expiration))
		} else {
			h.log.Debug("no reservation at a relay", "peer", short(id), "err", oneLine(err.Error()))
		}
		if pause(ctx, wait); ctx.Err() != nil {
			return
		}
	}
}

// renewAfter returns how long to wait before renewing a reservation, given the time left until it expires. It clamps
// the result, because this device's clock may be hours off. Relays grant one hour.
func renewAfter(left time.Duration) time.Duration {
	return min(max(left/2, reserveAgain), 30*time.Minute)
}

// disconnected is called by libp2p when a connection closes.
func (r *relaying) disconnected(_ network.Network, c network.Conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if p := r.reservations[c.RemotePeer()]; p != nil && p.conn.ID() == c.ID() {
		p.cancel()
		delete(r.reservations, c.RemotePeer())
	}
}

// addrs returns a circuit address for each reservation.
func (h *Host) addrs() []ma.Multiaddr {
	h.relaying.mu.Lock()
	var relays []peer.ID
	for id, p := range h.relaying.reservations {
		if p.held {
			relays = append(relays, id)
		}
	}
	h.relaying.mu.Unlock()
	slices.Sort(relays)
	var out []ma.Multiaddr
	for _, id := range relays[:min(len(relays), maxLinkAddrs)] {
		out = append(out, circuitVia(h.dialableByAll(id), id))
	}
	return out
}

// dialableByAll returns the daemon's WebSocket address that other peers are most likely to reach, or nil. It prefers
// addresses that are not loopback, and then the host at which this peer reached the daemon.
func (h *Host) dialableByAll(id peer.ID) ma.Multiaddr {
	var at []ma.Multiaddr
	for _, c := range h.host.Network().ConnsToPeer(id) {
		at = append(at, c.RemoteMultiaddr())
	}
	var best ma.Multiaddr
	bestScore := -1
	for _, a := range dialable(h.host.Peerstore().Addrs(id)) {
		if kindOf(a) != kindWS {
			continue
		}
		score := 0
		if !manet.IsIPLoopback(a) {
			score = 2
		}
		if slices.ContainsFunc(at, func(c ma.Multiaddr) bool { return c[0].Equal(&a[0]) }) {
			score++
		}
		if score > bestScore {
			best, bestScore = a, score
		}
	}
	return best
}

// upgradeToDirect returns the circuit unchanged, because a browser cannot be dialled.
func (h *Host) upgradeToDirect(_ context.Context, circuit network.Conn) network.Conn { return circuit }

// dialAsAsked handles dialMeProtocol.
func (h *Host) dialAsAsked(from string, c net.Conn) {
	defer c.Close()
	if c.SetDeadline(time.Now().Add(dialMeTimeout)) != nil {
		return
	}
	ctx, cancel := context.WithTimeout(h.ctx, dialMeTimeout)
	defer cancel()
	answer := dialledYou
	if err := h.dialBack(ctx, from, c); err != nil {
		answer = oneLine(err.Error())
	}
	io.WriteString(c, answer)
}

func (h *Host) dialBack(ctx context.Context, from string, c io.Reader) error {
	text, err := io.ReadAll(io.LimitReader(c, maxDialMe))
	if err != nil {
		return err
	}
	id, err := parsePeer(from)
	if err != nil {
		return err
	}
	lines := strings.Split(string(text), "\n")
	if len(lines) > maxLinkAddrs {
		return errors.New("too many addresses")
	}
	var addrs []ma.Multiaddr
	for _, line := range lines {
		a, err := parseAddr(line)
		if err != nil {
			return err
		}
		addrs = append(addrs, a)
	}
	h.host.Peerstore().AddAddrs(id, addrs, peerstore.TempAddrTTL)
	conn, err := h.dialDirect(ctx, id)
	if err == nil {
		h.reserve(ctx, conn)
	}
	return err
}
