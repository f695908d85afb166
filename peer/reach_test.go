package peer

import "testing"

func TestReachOf(t *testing.T) {
	const relay = "/p2p/" + somePeer + "/p2p-circuit"
	for _, tc := range []struct {
		addrs []string
		want  Reach
	}{
		{nil, ThisMachine},
		{[]string{"/ip4/127.0.0.1/tcp/4001", "/ip6/::1/tcp/4001", "/dns/localhost/tcp/4001", relay}, ThisMachine},
		{[]string{"/ip4/192.168.1.10/tcp/4001", "/ip4/127.0.0.1/tcp/4001"}, ThisNetwork},
		{[]string{"/ip4/10.0.0.5/udp/4001/quic-v1", "/ip6/fd77::1/tcp/4001", "/ip4/100.70.0.1/tcp/4001"}, ThisNetwork},
		{[]string{"/ip4/192.168.1.10/tcp/4001", "/ip4/192.168.1.2/tcp/4001" + relay}, ThisNetwork},
		{[]string{"/ip4/192.168.1.10/tcp/4001", "/ip6/2001:db8::7/tcp/4001"}, OverIPv6},
		{[]string{"/ip4/192.168.1.10/tcp/4001", "/ip4/192.0.2.7/tcp/4001"}, Anywhere},
		{[]string{"/ip4/192.168.1.10/tcp/4001", "/ip4/192.0.2.7/tcp/4001" + relay}, Anywhere},
		{[]string{"/ip4/192.168.1.10/tcp/4001", "/dns/example.org/tcp/4001"}, Anywhere},
	} {
		if got := ReachOf(tc.addrs); got != tc.want {
			t.Errorf("%v: %d, want %d", tc.addrs, got, tc.want)
		}
	}
}
