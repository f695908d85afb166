package peer

import (
	"net/netip"

	ma "github.com/multiformats/go-multiaddr"
)

// Reach says where an address can be dialled from.
type Reach int

// The values of Reach, narrowest first.
const (
	ThisMachine Reach = iota // loopback
	ThisNetwork              // a private address
	OverIPv6                 // a public IPv6 address, which many networks lack and most home routers guard
	Anywhere                 // a public IPv4 address or a host name
)

// carrierNAT is the address range of carrier-grade NAT (RFC 6598). Some VPNs use it too.
var carrierNAT = netip.MustParsePrefix("100.64.0.0/10")

// ReachOf returns the widest reach among addresses. An address through a meeting point has the reach of that point.
func ReachOf(addrs []string) (widest Reach) {
	for _, text := range addrs {
		if a, err := parseAddr(text); err == nil {
			widest = max(widest, reachOf(a))
		}
	}
	return widest
}

func reachOf(a ma.Multiaddr) Reach {
	if len(a) == 0 || a[0].Protocol().Code == ma.P_P2P {
		return ThisMachine
	}
	ip, err := netip.ParseAddr(a[0].Value())
	switch {
	case a[0].Value() == "localhost", ip.IsLoopback():
		return ThisMachine
	case ip.IsPrivate(), ip.IsLinkLocalUnicast(), carrierNAT.Contains(ip):
		return ThisNetwork
	case err == nil && ip.Is6():
		return OverIPv6
	}
	return Anywhere
}

// Knocked is the result of Knock for one address.
type Knocked struct {
	Addr   string // host:port
	Reach  Reach
	Result KnockResult
}

// KnockResult says what a TCP address did when it was dialled.
type KnockResult string

// The values of KnockResult.
const (
	Accepted KnockResult = "accepts connections"
	Refused  KnockResult = "refuses connections"
	Silent   KnockResult = "doesn't answer"
)
