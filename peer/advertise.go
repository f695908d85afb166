//go:build !js

package peer

import (
	"bytes"
	"slices"

	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"
)

// addrs returns the addresses that work from outside, then those through meeting points, then the listening ones.
func (h *Host) addrs() []ma.Multiaddr {
	return advertised(h.listening(), slices.Concat(h.announce, h.forwarded(), h.meetingAddrs()))
}

// listening returns the listening addresses, one for each interface.
func (h *Host) listening() []ma.Multiaddr {
	own, err := h.host.Network().InterfaceListenAddresses()
	if err != nil { // the interfaces can't be listed, but explicit listen addresses still work
		return h.host.Network().ListenAddresses()
	}
	return own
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
