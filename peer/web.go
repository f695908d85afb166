//go:build !js

package peer

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"strings"

	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
)

// PageAddr returns the multiaddr at which a web server, such as https://example.org, takes WebSockets.
func PageAddr(page string) (string, error) {
	a, err := pageAddr(page)
	return a.String(), err
}

func pageAddr(page string) (ma.Multiaddr, error) {
	wrong := fmt.Errorf("%.100q is not the address of a web server, as in https://example.org", page)
	u, err := url.Parse(page)
	if err != nil || u.Scheme != "https" && u.Scheme != "http" || u.Hostname() == "" || u.User != nil {
		return nil, wrong
	}
	if strings.Trim(u.Path, "/")+u.RawQuery+u.Fragment != "" {
		return nil, fmt.Errorf("%w: nothing may follow the host and port, because tabs connect to /", wrong)
	}
	host, port, socket := "/dns/"+u.Hostname(), "443", "tls/ws"
	if ip, err := netip.ParseAddr(u.Hostname()); err == nil {
		host = ipPart(ip)
	}
	if u.Scheme == "http" {
		port, socket = "80", "ws"
	}
	a, err := parseAddr(fmt.Sprintf("%s/tcp/%s/%s", host, cmp.Or(u.Port(), port), socket))
	if err != nil {
		return nil, wrong
	}
	return a, nil
}

// Page returns the address of the page that one of the link's meeting points serves, as in https://example.org/, or "".
// A relay names its page only to peers that have its token. See Config.Page.
func (l Link) Page() string {
	for _, text := range l.Addrs {
		a, err := parseAddr(text)
		if _, through := relayOf(a); err != nil || !through {
			continue
		}
		if at := a[:len(a)-2]; kindOf(at) == kindWS && at[2].Code() == ma.P_TLS {
			return "https://" + strings.TrimSuffix(net.JoinHostPort(at[0].Value(), at[1].Value()), ":443") + "/"
		}
	}
	return ""
}

// WebSocketAt returns the host and port at which a peer's own machine reaches its WebSocket listener, or "". addrs are
// from the peer's Host.Addrs.
func WebSocketAt(addrs []string) (at string) {
	for _, text := range addrs { // the listening addresses come last, and loopback last of all
		if a, err := parseAddr(text); err == nil && startsWithIP(a) && kindOf(a) == kindWS && a[2].Code() == ma.P_WS {
			at = net.JoinHostPort(a[0].Value(), a[1].Value())
		}
	}
	return at
}

// withPage returns a relay's addresses, and that of its page if it has named one to this host.
func (h *Host) withPage(relay peer.ID, addrs []ma.Multiaddr) []ma.Multiaddr {
	h.reservations.mu.Lock()
	r := h.reservations.at[relay]
	h.reservations.mu.Unlock()
	if r == nil {
		return addrs
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if a, err := pageAddr(r.page); err == nil && !ma.Contains(addrs, a) {
		return append(addrs, a)
	}
	return addrs
}
