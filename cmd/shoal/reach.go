package main

import (
	"net/netip"
	"strings"

	"shoal/peer"
)

// reach says where a link can be used from, judging by its addresses.
type reach int

const (
	thisMachine reach = iota // only loopback addresses
	thisNetwork              // only loopback and private addresses
	anywhere
)

// carrierNAT is the address range of carrier-grade NAT (RFC 6598). Some VPNs use it too.
var carrierNAT = netip.MustParsePrefix("100.64.0.0/10")

func reachOf(link string) (widest reach) {
	l, err := peer.ParseLink(link)
	if err != nil {
		return anywhere
	}
	for _, a := range l.Addrs {
		if part := strings.Split(a, "/"); len(part) > 2 { // "/ip4/192.0.2.7/tcp/4001"
			widest = max(widest, reachOfHost(part[2]))
		}
	}
	return widest
}

// reachOfHost classifies an IP address or host name. It assumes that names are public.
func reachOfHost(host string) reach {
	ip, err := netip.ParseAddr(host)
	switch {
	case err != nil:
		return anywhere
	case ip.IsLoopback():
		return thisMachine
	case ip.IsPrivate(), carrierNAT.Contains(ip):
		return thisNetwork
	}
	return anywhere
}
