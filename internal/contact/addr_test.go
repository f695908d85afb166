package contact

import "testing"

func TestSplitAddr(t *testing.T) {
	for text, want := range map[string]Addr{
		"/ip4/192.0.2.7/tcp/4001":                   {"ip4", "192.0.2.7", "4001"},
		"/ip6/2001:db8::1/tcp/4001/ws":              {"ip6", "2001:db8::1", ""},
		"/dns4/example.org/udp/4001/quic-v1":        {"dns4", "example.org", ""},
		"/ip4/192.0.2.7/tcp/4001/p2p/x/p2p-circuit": {"ip4", "192.0.2.7", ""},
		"/ip4": {},
		"":     {},
	} {
		if got := SplitAddr(text); got != want {
			t.Errorf("%q: got %+v, want %+v", text, got, want)
		}
	}
}
