package peer

import (
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	ma "github.com/multiformats/go-multiaddr"
)

const (
	dialStep      = 100 * time.Millisecond // maximum delay between two addresses of one transport
	dialSpread    = time.Second            // maximum sum of these delays
	transportStep = 250 * time.Millisecond // delay after the known good addresses, and between transports
)

// rankDials schedules the dials to a peer. Addresses that have answered before come first. Next is TCP, which is
// fastest and resets at once when a peer is killed. Then comes QUIC (for networks that block TCP), then WebTransport
// and WebSocket (for browsers). Loopback addresses are last in each group.
//
// A silent address does not delay the next ones, so all dials start within about 2 s. The dialler skips the delay when
// no dial is in flight, so a refused address costs no time.
func (g *goodAddrs) rankDials(addrs []ma.Multiaddr) []network.AddrDelay {
	good, others := g.split(dialable(addrs))
	out := make([]network.AddrDelay, 0, len(good)+len(others))
	step := min(dialStep, dialSpread/time.Duration(len(addrs)+1))
	var next time.Duration
	put := func(group []ma.Multiaddr) {
		for _, a := range group {
			out = append(out, network.AddrDelay{Addr: a, Delay: next})
			next += step
		}
		if len(group) > 0 {
			next += transportStep
		}
	}
	put(good)
	for k := kindTCP; k <= kindOther; k++ {
		var group []ma.Multiaddr
		for _, a := range others {
			if kindOf(a) == k {
				group = append(group, a)
			}
		}
		if k == kindCircuit { // dialThrough has already waited for the direct addresses
			next = 0
		}
		put(group)
	}
	return out
}
