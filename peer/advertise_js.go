package peer

import (
	"slices"

	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"
)

// addrs returns a circuit address for each reservation.
func (h *Host) addrs() (out []ma.Multiaddr) {
	relays := h.reservations.held()
	for _, c := range relays[:min(len(relays), maxLinkAddrs)] {
		out = append(out, circuitVia(h.dialableByAll(c.RemotePeer()), c.RemotePeer()))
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
