package peer

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
)

// [Note: a refused redial]
//
// When a process ends for any reason, its machine resets its connections and refuses new ones on its ports. A machine
// that is asleep, stopped or cut off is silent instead. So if a peer was connected and its machine now refuses
// connections, the peer has ended. There is no need to wait for missed heartbeats.
//
// libp2p's dial reports this too late. It fails only when all addresses have failed, and most machines have some that
// never answer. So we probe the endpoint of the last connection in parallel. If we dialled that connection, we know the
// port. If the peer dialled, we know only its IP address, and use the ports that it advertises. Either way, all its
// ports at that address must refuse, because it may have restarted on a different one. A port at which we are
// connected to another peer counts as refusing, because the program has restarted with a new identity.

const (
	maxEndpoints   = maxPeersLimit         // peers whose last connection is remembered
	probeTimeout   = 3 * time.Second       // Windows takes 2 s to report a refusal
	refusalGrace   = 20 * time.Millisecond // minimum wait for a peer's other addresses after a refusal
	handshakeTrips = 4                     // round trips per handshake; that wait also allows for one handshake
)

// endpoint is the remote end of a connection.
type endpoint struct {
	ip   netip.Addr
	port uint16 // TCP port; 0 if the peer dialled, because its source port is of no use
}

// lastEndpoints remembers the endpoint of each peer's latest TCP connection.
type lastEndpoints struct {
	mu    sync.Mutex
	order []peer.ID // oldest first
	at    map[peer.ID]endpoint
}

func newLastEndpoints() *lastEndpoints { return &lastEndpoints{at: map[peer.ID]endpoint{}} }

// connected is called by libp2p for each new connection.
func (l *lastEndpoints) connected(_ network.Network, c network.Conn) {
	at, ok := tcpEndpoint(c.RemoteMultiaddr())
	if !dialled(c) && kindOf(c.RemoteMultiaddr()) == kindWS && at.Addr().IsLoopback() {
		at, ok = netip.AddrPort{}, false // a proxy on this machine, which says nothing about the peer's ports
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	id := c.RemotePeer()
	if _, known := l.at[id]; !known {
		if !ok {
			return
		}
		if len(l.order) == maxEndpoints {
			delete(l.at, l.order[0])
			l.order = l.order[1:]
		}
		l.order = append(l.order, id)
	}
	e := endpoint{at.Addr(), at.Port()}
	if !dialled(c) {
		e.port = 0
	}
	l.at[id] = e // zero for QUIC, which has no refusals
}

func (l *lastEndpoints) forget(id peer.ID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.at, id)
	l.order = slices.DeleteFunc(l.order, func(known peer.ID) bool { return known == id })
}

// ports returns a peer's TCP ports at the IP address of its last connection. addrs are its known addresses.
func (l *lastEndpoints) ports(id peer.ID, addrs []ma.Multiaddr) (ports []netip.AddrPort) {
	l.mu.Lock()
	last := l.at[id]
	l.mu.Unlock()
	if !last.ip.IsValid() {
		return nil
	}
	if last.port != 0 {
		ports = append(ports, netip.AddrPortFrom(last.ip, last.port))
	}
	for _, a := range addrs {
		if at, ok := tcpEndpoint(a); ok && at.Addr() == last.ip && !slices.Contains(ports, at) {
			ports = append(ports, at)
		}
	}
	return ports
}

// tcpEndpoint returns the IP address and port of a TCP or WebSocket address. It rejects circuit addresses, which start
// with the relay's endpoint.
func tcpEndpoint(a ma.Multiaddr) (netip.AddrPort, bool) {
	if kindOf(a) == kindCircuit || !startsWithIP(a) || len(a) < 2 || a[1].Protocol().Code != ma.P_TCP {
		return netip.AddrPort{}, false
	}
	ip, err := netip.ParseAddr(a[0].Value())
	port, err2 := strconv.ParseUint(a[1].Value(), 10, 16)
	return netip.AddrPortFrom(ip.Unmap(), uint16(port)), err == nil && err2 == nil && port != 0
}

// dialDirect is dial without relays. See [Note: a refused redial].
func (h *Host) dialDirect(ctx context.Context, id peer.ID) (network.Conn, error) {
	// Forcing a direct dial also skips libp2p's backoff. The caller decides how often to retry.
	direct := network.WithForceDirectDial(ctx, "shoal")
	ports := h.ends.ports(id, h.host.Peerstore().Addrs(id))
	if len(ports) == 0 || h.best(id) != nil {
		return h.host.Network().DialPeer(direct, id)
	}
	direct, giveUp := context.WithCancel(direct)
	probing, stop := context.WithCancel(ctx)
	verdict := make(chan bool, 1)
	var probe sync.WaitGroup
	probe.Go(func() {
		begin := time.Now()
		gone := refusedByAll(probing, slices.DeleteFunc(slices.Clone(ports), h.answersAt))
		verdict <- gone
		if gone {
			pause(direct, max(refusalGrace, handshakeTrips*time.Since(begin)))
			giveUp()
		}
	})
	defer probe.Wait()
	defer stop()
	defer giveUp()
	conn, err := h.host.Network().DialPeer(direct, id)
	if err != nil && <-verdict {
		return nil, refusedError(id, ports)
	}
	return conn, err
}

// answersAt reports whether this host has dialled a port and is connected there.
func (h *Host) answersAt(port netip.AddrPort) bool {
	return slices.ContainsFunc(h.host.Network().Conns(), func(c network.Conn) bool {
		at, ok := tcpEndpoint(c.RemoteMultiaddr())
		return ok && at == port && dialled(c) && !c.IsClosed()
	})
}

// refusedByAll reports whether all the ports refuse connections.
func refusedByAll(ctx context.Context, ports []netip.AddrPort) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan bool)
	for _, p := range ports {
		go func() { results <- knock(ctx, p.String(), probeTimeout) == Refused }()
	}
	all := true
	for range ports {
		if !<-results {
			all = false
			cancel() // the others don't matter any more
		}
	}
	return all
}

// knock connects to a TCP address and hangs up. The address is Silent if nothing answers within the limit.
func knock(ctx context.Context, addr string, limit time.Duration) KnockResult {
	c, err := (&net.Dialer{Timeout: limit}).DialContext(ctx, "tcp", addr)
	switch {
	case err == nil:
		c.Close()
		return Accepted
	case refused(err):
		return Refused
	}
	return Silent
}

// pause waits for d or until ctx ends.
func pause(ctx context.Context, d time.Duration) {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
	case <-ctx.Done():
	}
}

func refusedError(id peer.ID, ports []netip.AddrPort) error {
	var where []string
	for _, p := range ports {
		where = append(where, p.String())
	}
	return fmt.Errorf("dial peer %s: %w: %w (connection refused at %s)",
		short(id), ErrUnreachable, ErrRefused, strings.Join(where, ", "))
}
