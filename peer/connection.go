package peer

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/libp2p/go-libp2p/p2p/muxer/yamux"
	"github.com/libp2p/go-libp2p/p2p/security/noise"
	libp2ptls "github.com/libp2p/go-libp2p/p2p/security/tls"
)

var layerNames = map[string]string{libp2ptls.ID: "TLS", noise.ID: "Noise", yamux.ID: "yamux"}

// Connection describes the protocol stack of the connection to a peer, as in "tcp, TLS, yamux". It returns "" if there
// is no connection. If there are several, it describes the one that Open would use.
func (h *Host) Connection(peerID string) string {
	id, err := parsePeer(peerID)
	if err != nil {
		return ""
	}
	c := h.best(id)
	if c == nil {
		return ""
	}
	parts := []string{transportNames[kindOf(c.RemoteMultiaddr())]}
	for _, layer := range []string{string(c.ConnState().Security), string(c.ConnState().StreamMultiplexer)} {
		if layer != "" { // QUIC has both built in
			parts = append(parts, cmp.Or(layerNames[layer], layer))
		}
	}
	return strings.Join(parts, ", ")
}

// JoinAddr combines an address from Addrs and a peer id into one multiaddr.
func JoinAddr(addr, peerID string) string { return addr + "/p2p/" + peerID }

// SplitAddr is the reverse of JoinAddr. An error says what is wrong with text.
func SplitAddr(text string) (addr, peerID string, err error) {
	i := strings.LastIndex(text, "/p2p/")
	if i < 0 {
		return "", "", fmt.Errorf("address %.100q: want a multiaddr that ends with /p2p/ and a peer id", text)
	}
	addr, peerID = text[:i], text[i+len("/p2p/"):]
	if _, err := parsePeer(peerID); err != nil {
		return "", "", fmt.Errorf("address %.100q: %w", text, err)
	}
	a, err := parseAddr(addr)
	if err != nil {
		return "", "", err
	}
	if kindOf(a) == kindOther {
		return "", "", fmt.Errorf("address %.100q: %q uses an unsupported transport", text, addr)
	}
	return addr, peerID, nil
}
