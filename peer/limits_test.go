package peer

import (
	"fmt"
	"testing"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
)

// Peers behind one address or one relay may reconnect as often as they like. Only the number of simultaneous
// connections is limited.
func TestConnectionsFromOneAddress(t *testing.T) {
	const relay = "/p2p/12D3KooWEyoppNCUx8Yx66oV9fJnriXwCcXwDDUA2kj6vnc6iDEp/p2p-circuit"
	for _, addr := range []string{"/ip4/192.0.2.7/tcp/4001", "/ip6/2001:db8::7/udp/4001/quic-v1", relay,
		"/ip4/192.0.2.7/tcp/4001" + relay} {
		resources, conns, err := managers(settings{Config: Config{MaxPeers: defaultMaxPeers}})
		if err != nil {
			t.Fatal(err)
		}
		defer resources.Close()
		defer conns.Close()
		open := func() (network.ConnManagementScope, error) {
			return resources.OpenConnection(network.DirInbound, true, ma.StringCast(addr))
		}
		for i := range 1000 { // one after another
			c, err := open()
			if err != nil {
				t.Fatalf("%s: connection %d: %v", addr, i+1, err)
			}
			c.Done()
		}
		n := 0
		for {
			c, err := open()
			if err != nil {
				break
			}
			defer c.Done()
			n++
		}
		if n != connLimit(defaultMaxPeers) {
			t.Errorf("%s: %d connections at a time, want %d", addr, n, connLimit(defaultMaxPeers))
		}
	}
}

// One of 32 members can carry the streams of all the others when none of them can reach each other.
func TestStreamsOfAllPairs(t *testing.T) {
	const (
		others = 31
		own    = 10
		each   = own + 4*(others-1)
		window = 256 << 10 // bytes that yamux reserves for a stream
	)
	resources, conns, err := managers(settings{Config: Config{MaxPeers: defaultMaxPeers}})
	if err != nil {
		t.Fatal(err)
	}
	defer resources.Close()
	defer conns.Close()
	for i := range others {
		id := peer.ID(fmt.Sprint("peer", i))
		for _, way := range []network.Direction{network.DirInbound, network.DirOutbound} {
			for n := range each {
				s, err := resources.OpenStream(id, way)
				if err != nil {
					t.Fatalf("peer %d, stream %d: %v", i+1, n+1, err)
				}
				defer s.Done()
				if err := s.SetProtocol("/shoal/1/relay"); err != nil {
					t.Fatalf("peer %d, stream %d: %v", i+1, n+1, err)
				}
			}
		}
		if err := resources.ViewPeer(id, func(p network.PeerScope) error {
			return p.ReserveMemory(2*each*window, network.ReservationPriorityAlways)
		}); err != nil {
			t.Fatalf("peer %d: %v", i+1, err)
		}
	}
}
