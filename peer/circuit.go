package peer

import (
	"bytes"
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/peerstore"
	"github.com/libp2p/go-libp2p/p2p/net/swarm"
	"github.com/libp2p/go-libp2p/p2p/protocol/circuitv2/proto"
	ma "github.com/multiformats/go-multiaddr"
)

// [Note: circuits]
//
// A browser cannot be dialled, so every daemon is also a relay (libp2p's circuit relay v2). It carries connections
// between the peers connected to it. It cannot read them, because they are encrypted end to end. A browser asks each
// daemon that it dials for a reservation, which gives it the address "DAEMON-ADDRESS/p2p/DAEMON-ID/p2p-circuit". To
// reach the browser, a peer dials one of these addresses or tries the daemons that it is connected to.
//
// A daemon that reaches a browser through a circuit asks the browser to dial back. A direct connection is twice as fast
// and puts no load on a third peer. So circuits normally stay in use only between browsers.

const (
	// dialMeProtocol asks a peer that cannot be dialled to dial back. The request lists addresses, one per line. The
	// answer is dialledYou or an error message.
	dialMeProtocol = "/shoal/dial-me/1"
	dialledYou     = "ok"
	maxDialMe      = maxLinkAddrs * (maxAddrText + 1) // maximum bytes in a request or an answer
)

// Relaying describes the traffic that a daemon relays for browsers, which cannot reach each other directly.
type Relaying struct {
	Circuits int   `json:"circuits"` // relayed connections that are open now
	Peers    int   `json:"peers"`    // peers that can be reached through this daemon
	Bytes    int64 `json:"bytes"`    // bytes relayed so far, in both directions

	MostPeers    int `json:"most_peers"`    // the limit on Peers
	MostCircuits int `json:"most_circuits"` // the limit on circuits to and from one peer
}

func isCircuit(a ma.Multiaddr) bool { return kindOf(a) == kindCircuit }

// throughCircuit reports whether a connection is carried by a relay.
func throughCircuit(c network.Conn) bool { return isCircuit(c.RemoteMultiaddr()) }

// relayOf returns the relay in a circuit address.
func relayOf(a ma.Multiaddr) (peer.ID, bool) {
	if !isCircuit(a) || len(a) < 2 {
		return "", false
	}
	id, err := peer.IDFromBytes(a[len(a)-2].RawValue())
	return id, err == nil && a[len(a)-2].Protocol().Code == ma.P_P2P
}

// circuitVia returns a circuit address through relay. addr is the relay's address, or nil if that is already known.
func circuitVia(addr ma.Multiaddr, relay peer.ID) ma.Multiaddr {
	return ma.Join(addr, ma.StringCast(fmt.Sprintf("/p2p/%s/p2p-circuit", relay)))
}

// dialCircuit returns a relayed connection to a peer, dialling one if necessary.
func (h *Host) dialCircuit(ctx context.Context, id peer.ID) (network.Conn, error) {
	store := h.host.Peerstore()
	for _, relay := range h.host.Network().Peers() {
		if spoken, err := store.SupportsProtocols(relay, proto.ProtoIDv2Hop); err == nil && len(spoken) > 0 {
			store.AddAddrs(id, []ma.Multiaddr{circuitVia(nil, relay)}, peerstore.TempAddrTTL)
		}
	}
	if s, ok := h.host.Network().(*swarm.Swarm); ok {
		s.Backoff().Clear(id) // the caller decides how often to retry
	}
	return h.host.Network().DialPeer(ctx, id)
}

// rankCircuits sorts circuit addresses. Connected relays come first, because they need no extra dial. Beyond that, each
// peer uses a different order, so that they don't all choose the same relay.
func (h *Host) rankCircuits(circuits []ma.Multiaddr) {
	marks := map[string][]byte{}
	for _, a := range circuits {
		relay, _ := relayOf(a)
		far := byte(1)
		if h.host.Network().Connectedness(relay) == network.Connected {
			far = 0
		}
		sum := sha256.Sum256([]byte(h.host.ID() + relay))
		marks[string(a.Bytes())] = append([]byte{far}, sum[:]...)
	}
	slices.SortStableFunc(circuits, func(a, b ma.Multiaddr) int {
		return bytes.Compare(marks[string(a.Bytes())], marks[string(b.Bytes())])
	})
}
