package peer

import (
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"strconv"

	ma "github.com/multiformats/go-multiaddr"
)

// Config configures a Host. The zero value of each field selects its default.
type Config struct {
	// Identity is the path of the private key file. The file is created if it doesn't exist, and only one process may
	// use it at a time. Default: a new key that lasts as long as the Host.
	Identity string

	// Listen lists the addresses to listen on. Each is a multiaddr (/ip4/../tcp/.., /ip4/../tcp/../ws,
	// /ip4/../udp/../quic-v1, /ip4/../udp/../quic-v1/webtransport) or host:port, which means all four transports on
	// that port. ":4001" is port 4001 on all interfaces. Port 0 picks a free port. Default: ":0".
	Listen []string

	// Announce lists extra addresses at which others can reach this peer, such as a port forwarded by a router. Each is
	// a multiaddr or host:port, where host may be a name. Default: only the addresses of the interfaces.
	Announce []string

	// MapPorts asks the router to forward the listening ports, by UPnP or NAT-PMP, in the background.
	MapPorts bool

	// Public makes the host a meeting point for any two peers, and a node of the DHT. Default: one of the two must
	// belong to the host's run.
	Public bool

	// Page is the address of a web server, as in https://example.org, that serves the page for browsers and passes their
	// WebSockets on to this relay. Guests with the token add it to their addresses (see Link.Page). Browsers without the
	// token then get no circuit at all.
	Page string

	// Carry limits what the host carries for others, in bytes per second. If it is negative, every circuit has the
	// limits for strangers: 128 KiB each way and 2 minutes. Default: no limit, but once the host carries as much as it
	// sends of its own, peers prefer any other carrier.
	Carry float64

	// MaxPeers is the number of other peers to allow for. Connections, streams and memory are capped accordingly. A
	// larger value costs nothing until the peers connect. Default 64, at most 4096.
	MaxPeers int

	// Version is the program's version, which other peers see as "shoal/<version>". Default "dev".
	Version string

	// Log receives messages for the operator. Default: nothing is logged.
	Log *slog.Logger
}

const (
	defaultMaxPeers = 64
	maxPeersLimit   = 4096
	maxAddrText     = 512 // bytes of one address as text
)

// settings is a validated Config, converted to libp2p's types.
type settings struct {
	Config
	listen   []listenAddr
	announce []ma.Multiaddr
	good     *goodAddrs // not a setting: filled in while the host runs
	daemon   *daemon    // the same; nil in a browser
}

// listenAddr is one address to listen on. An optional one may fail because the machine has no such network.
type listenAddr struct {
	addr     ma.Multiaddr
	optional bool
}

// validate fills in defaults. An error names the setting.
func (c Config) validate() (settings, error) {
	s := settings{Config: c, good: newGoodAddrs(), daemon: newDaemon()}
	if s.MaxPeers == 0 {
		s.MaxPeers = defaultMaxPeers
	}
	if s.MaxPeers < 1 || s.MaxPeers > maxPeersLimit {
		return s, fmt.Errorf("peer: MaxPeers is %d, want 1 to %d", c.MaxPeers, maxPeersLimit)
	}
	if s.Version == "" {
		s.Version = "dev"
	}
	if s.Log == nil {
		s.Log = slog.New(slog.DiscardHandler)
	}
	listen := c.Listen
	if len(listen) == 0 {
		listen = []string{":0"}
	}
	for _, text := range listen {
		addrs, err := parseListen(text)
		if err != nil {
			return s, fmt.Errorf("peer: Listen: %w", err)
		}
		s.listen = append(s.listen, addrs...)
	}
	for _, text := range c.Announce {
		addrs, err := parseAnnounce(text)
		if err != nil {
			return s, fmt.Errorf("peer: Announce: %w", err)
		}
		s.announce = append(s.announce, addrs...)
	}
	return s, nil
}

// parseListen turns one entry of Listen into the addresses to listen on.
func parseListen(text string) ([]listenAddr, error) {
	if len(text) > 0 && text[0] == '/' {
		a, err := parseAddr(text)
		if err != nil {
			return nil, err
		}
		if k := kindOf(a); k == kindOther || k == kindCircuit || !startsWithIP(a) {
			return nil, fmt.Errorf("can't listen on %q: want /ip4/../tcp/.., /ip4/../tcp/../ws, /ip4/../udp/../quic-v1, "+
				"/ip4/../udp/../quic-v1/webtransport or host:port", text)
		}
		return []listenAddr{{addr: withoutCertHashes(a)}}, nil // the listener creates its own certificate
	}
	host, port, err := splitHostPort(text)
	if err != nil {
		return nil, err
	}
	if host == "" {
		// IPv6 is optional unless the user asked for it explicitly.
		return append(listenOn("/ip4/0.0.0.0", port, false), listenOn("/ip6/::", port, true)...), nil
	}
	if host == "localhost" {
		host = "127.0.0.1"
	}
	ip, err := netip.ParseAddr(host)
	if err != nil || ip.Zone() != "" {
		return nil, fmt.Errorf("can't listen on %q: %q is not an IP address of this machine", text, host)
	}
	return listenOn(ipPart(ip), port, false), nil
}

func listenOn(ip string, port int, optional bool) []listenAddr {
	var out []listenAddr
	for _, a := range allTransports(ip, port) {
		out = append(out, listenAddr{a, optional})
	}
	return out
}

// parseAnnounce turns one entry of Announce into addresses.
func parseAnnounce(text string) ([]ma.Multiaddr, error) {
	if len(text) > 0 && text[0] == '/' {
		a, err := parseAddr(text)
		if err != nil {
			return nil, err
		}
		return []ma.Multiaddr{a}, nil
	}
	host, port, err := splitHostPort(text)
	if err != nil {
		return nil, err
	}
	if host == "" || port == 0 {
		return nil, fmt.Errorf("address %q needs a host and a port that others can dial", text)
	}
	part := "/dns/" + host
	if ip, err := netip.ParseAddr(host); err == nil {
		if ip.IsUnspecified() || ip.Zone() != "" {
			return nil, fmt.Errorf("address %q can't be dialled by others", text)
		}
		part = ipPart(ip)
	}
	if _, err := parseAddr(part); err != nil {
		return nil, err
	}
	return allTransports(part, port), nil
}

// allTransports expands host:port to one address per transport. ip must be a valid multiaddr, such as "/ip4/192.0.2.7"
// or "/dns/example.org".
func allTransports(ip string, port int) []ma.Multiaddr {
	return []ma.Multiaddr{
		ma.StringCast(fmt.Sprintf("%s/tcp/%d", ip, port)),
		ma.StringCast(fmt.Sprintf("%s/udp/%d/quic-v1", ip, port)),
		ma.StringCast(fmt.Sprintf("%s/tcp/%d/ws", ip, port)),
		ma.StringCast(fmt.Sprintf("%s/udp/%d/quic-v1/webtransport", ip, port)),
	}
}

func ipPart(ip netip.Addr) string {
	ip = ip.Unmap()
	if ip.Is4() {
		return "/ip4/" + ip.String()
	}
	return "/ip6/" + ip.String()
}

func splitHostPort(text string) (string, int, error) {
	if len(text) > maxAddrText {
		return "", 0, fmt.Errorf("address has %d bytes, want at most %d", len(text), maxAddrText)
	}
	host, portText, err := net.SplitHostPort(text)
	if err != nil {
		return "", 0, fmt.Errorf("address %q: want host:port or a multiaddr", text)
	}
	port, err := strconv.ParseUint(portText, 10, 16)
	if err != nil {
		return "", 0, fmt.Errorf("address %q: port %q is not a number from 0 to 65535", text, portText)
	}
	return host, int(port), nil
}
