//go:build !js

package peer

import (
	"io"
	"net"
	"net/netip"
	"slices"
	"testing"
	"time"

	natpmp "github.com/jackpal/go-nat-pmp"
)

func TestPageAddr(t *testing.T) {
	const via = "/p2p/12D3KooWEyoppNCUx8Yx66oV9fJnriXwCcXwDDUA2kj6vnc6iDEp/p2p-circuit"
	for _, tc := range []struct{ page, addr, again string }{
		{"https://example.org", "/dns/example.org/tcp/443/tls/ws", "https://example.org/"},
		{"https://192.0.2.7:8443/", "/ip4/192.0.2.7/tcp/8443/tls/ws", "https://192.0.2.7:8443/"},
		{"https://[2001:db8::7]", "/ip6/2001:db8::7/tcp/443/tls/ws", "https://[2001:db8::7]/"},
		{"http://example.org", "/dns/example.org/tcp/80/ws", ""},
		{page: "example.org"}, {page: "https://example.org/shoal/"}, {page: "https://me@example.org"},
		{page: "https://example.org:99999"}, {page: "https://example.org/#code"}, {page: "https://"}, {page: ""},
	} {
		addr, err := PageAddr(tc.page)
		if addr != tc.addr || (err == nil) != (tc.addr != "") {
			t.Errorf("%q: %q, %v", tc.page, addr, err)
		}
		if got := (Link{Addrs: []string{addr, via, addr + via}}).Page(); got != tc.again {
			t.Errorf("%q: the link's page is %q, want %q", tc.page, got, tc.again)
		}
		if got := (Link{Addrs: []string{addr}}).Page(); got != "" {
			t.Errorf("%q: a peer's own address was taken for a relay's page", tc.page)
		}
	}
}

// A relay with a page names it only to those who have its token, and gives tabs without it no circuit.
func TestPageNeedsToken(t *testing.T) {
	const page = "https://127.0.0.1:1/"
	relay := newTestHost(t, Config{Public: true, Carry: 1e9, Page: page, Listen: []string{"127.0.0.1:0"}})
	socket, err := PageAddr("http://" + WebSocketAt(relay.Addrs()))
	if err != nil {
		t.Fatal(err)
	}
	tab := func(l Link) *Host {
		h := hidden(t, l)
		if err := h.Meet(testContext(t), socket, l.Token); err != nil {
			t.Fatal(err)
		}
		return h
	}
	token := Link{Token: relay.Token()}
	with, without := hidden(t, token, relay), hidden(t, Link{}, relay)
	if a, b := (Link{Addrs: with.Addrs()}).Page(), (Link{Addrs: without.Addrs()}).Page(); a != page || b != "" {
		t.Errorf("the page is %q with the token, and %q without", a, b)
	}
	for _, pair := range [][2]*Host{{tab(Link{}), without}, {tab(Link{}), with}, {tab(token), without}} {
		_, err := through(t, pair[0], pair[1])
		refuse(t, err, ErrNotMet)
	}
	if n := relay.Relaying().Bytes; n != 0 {
		t.Errorf("the relay has carried %d bytes without its token", n)
	}
	if got := echoed(t, tab(token), with, 1<<20); got != 1<<20 {
		t.Errorf("with the token, %d bytes came back", got)
	}
}

// A site in a home has all its volunteers and all other members through one relay, at the same time.
func TestCrowdThroughRelay(t *testing.T) {
	if testing.Short() {
		t.Skip("starts hundreds of hosts")
	}
	const crowd = 256 + 31
	relay := newTestHost(t, Config{Public: true, Carry: 1e9, MaxPeers: 1024})
	l := Link{Token: relay.Token()}
	site := newTestHost(t, Config{MaxPeers: 320})
	site.host.RemoveStreamHandler(punchProtocol)
	serve(site, echo)
	site.Use(l)
	if err := site.Meet(testContext(t), relay.Addrs()[0], l.Token); err != nil {
		t.Fatal(err)
	}
	var conns []net.Conn
	for i := range crowd {
		c, err := through(t, hidden(t, l, relay), site)
		if err != nil {
			t.Fatalf("guest %d: %v", i+1, err)
		}
		conns = append(conns, c)
	}
	for i, c := range conns {
		c.SetDeadline(time.Now().Add(patient))
		go c.Write(make([]byte, 64<<10)) // reading tells if it fails
		if _, err := io.CopyN(io.Discard, c, 64<<10); err != nil {
			t.Fatalf("guest %d: %v", i+1, err)
		}
	}
	if got := relay.Relaying().Circuits; got < crowd {
		t.Errorf("%d circuits, want %d", got, crowd)
	}
}

// A renewal that fails leaves the mapping for as long as the router has granted it.
func TestLeaseOutlivesFailedRenewal(t *testing.T) {
	r := &pmpRouter{client: natpmp.NewClientWithTimeout(net.IPv4(127, 0, 0, 1), time.Nanosecond)}
	key, outer := mappedPort{"neither TCP nor UDP", 4001}, netip.MustParseAddrPort("192.0.2.7:5001") // nothing is sent
	var held []bool
	for _, left := range []time.Duration{time.Hour, -time.Second} {
		r.mappings.Store(key, lease{outer, time.Now().Add(left)})
		if r.renew(key) == nil {
			t.Fatal("the renewal didn't fail")
		}
		_, ok := r.GetMapping(key.protocol, key.port)
		held = append(held, ok)
	}
	if !slices.Equal(held, []bool{true, false}) {
		t.Errorf("held before and after its end: %v", held)
	}
}
