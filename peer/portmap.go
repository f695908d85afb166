//go:build !js

package peer

import (
	"context"
	"net/netip"
	"slices"
	"strconv"

	"github.com/libp2p/go-libp2p/p2p/net/nat"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"
)

// mapPorts asks the router to forward the ports that this host listens on, by UPnP or NAT-PMP. The router forgets them
// a minute after the host has gone, unless it grants only permanent UPnP mappings. Close removes those.
func (h *Host) mapPorts() {
	defer close(h.daemon.mapped)
	if !slices.ContainsFunc(h.listening(), behindRouter) {
		return
	}
	r, err := h.findRouter()
	if err != nil {
		h.log.Debug("no router grants port mappings", "err", err)
		return
	}
	for _, a := range h.listening() {
		if protocol, port := portOf(a); behindRouter(a) {
			_ = r.AddMapping(h.ctx, protocol, port) // forwarded tells whether it worked
		}
	}
	h.daemon.router.Store(&r)
	h.addrsChanged.signal()
	h.published.signal()
}

// router grants port mappings, and renews them until the host is closed.
type router interface {
	AddMapping(ctx context.Context, protocol string, port int) error
	GetMapping(protocol string, port int) (outer netip.AddrPort, ok bool)
}

// findRouter tries NAT-PMP first, because that takes milliseconds and UPnP takes seconds.
func (h *Host) findRouter() (router, error) {
	if r, err := findPMP(h); err == nil {
		return r, nil
	}
	ctx, cancel := context.WithTimeout(h.ctx, nat.DiscoveryTimeout)
	defer cancel()
	r, err := nat.DiscoverNAT(ctx)
	if err != nil {
		return nil, err
	}
	if !h.beforeClose(func() { r.Close() }) {
		r.Close()
		return nil, ErrClosed
	}
	return r, nil
}

// behindRouter reports whether a listening address is one that a home router could forward to.
func behindRouter(a ma.Multiaddr) bool {
	return kindOf(a) < kindCircuit && a[0].Protocol().Code == ma.P_IP4 && reachOf(a) == ThisNetwork
}

// portOf returns "tcp" or "udp" and the port of a direct address.
func portOf(a ma.Multiaddr) (protocol string, port int) {
	if len(a) < 2 {
		return "", 0
	}
	port, _ = strconv.Atoi(a[1].Value()) // multiaddrs are checked when they are parsed
	return a[1].Protocol().Name, port
}

// forwarded returns the outer addresses that the router forwards to this host. It leaves out private ones, which are
// behind yet another router.
func (h *Host) forwarded() (addrs []ma.Multiaddr) {
	r := h.daemon.router.Load()
	if r == nil {
		return nil
	}
	for _, a := range dialable(h.listening()) {
		outer, ok := (*r).GetMapping(portOf(a))
		if !ok || !behindRouter(a) {
			continue
		}
		at := allTransports(ipPart(outer.Addr()), int(outer.Port()))[kindOf(a)]
		if manet.IsPublicAddr(at) && !ma.Contains(addrs, at) {
			addrs = append(addrs, at)
		}
	}
	return addrs
}

// Forwarded waits until the router has answered Config.MapPorts, which takes up to 10 s. It returns the outer address
// and TCP port that lead to this host, or "" if there are none.
func (h *Host) Forwarded(ctx context.Context) string {
	select {
	case <-h.daemon.mapped:
	case <-ctx.Done():
	}
	for _, a := range h.forwarded() {
		if at, ok := tcpEndpoint(a); ok {
			return at.String()
		}
	}
	return ""
}
