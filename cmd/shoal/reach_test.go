package main

import (
	"testing"

	"shoal/peer"
)

func TestReachOfLink(t *testing.T) {
	for _, tc := range []struct {
		addrs []string
		want  reach
	}{
		{nil, thisMachine},
		{[]string{"/ip4/127.0.0.1/tcp/4001", "/ip6/::1/tcp/4001"}, thisMachine},
		{[]string{"/ip4/192.168.1.10/tcp/4001", "/ip4/127.0.0.1/tcp/4001"}, thisNetwork},
		{[]string{"/ip4/10.0.0.5/udp/4001/quic-v1", "/ip6/fd77::1/tcp/4001", "/ip4/100.70.0.1/tcp/4001"}, thisNetwork},
		{[]string{"/ip4/192.168.1.10/tcp/4001", "/ip4/192.0.2.7/tcp/4001"}, anywhere},
		{[]string{"/ip4/192.168.1.10/tcp/4001", "/dns/example.org/tcp/4001"}, anywhere},
		{[]string{"/ip6/2001:db8::7/tcp/4001"}, anywhere},
	} {
		l := peer.Link{Peer: "12D3KooWEyoppNCUx8Yx66oV9fJnriXwCcXwDDUA2kj6vnc6iDEp", Addrs: tc.addrs, Run: "run",
			Secret: peer.NewSecret()}
		if got := reachOf(l.String()); got != tc.want {
			t.Errorf("%v: %d, want %d", tc.addrs, got, tc.want)
		}
	}
}
