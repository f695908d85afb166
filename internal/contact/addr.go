package contact

import "strings"

// Addr holds the parts of a multiaddr, such as /ip4/192.0.2.7/tcp/4001, that messages show.
type Addr struct {
	Kind, Host string // as in "ip4" and "192.0.2.7"
	TCPPort    string // empty unless the address is plain TCP, without WebSocket or a relay
}

// SplitAddr takes a multiaddr apart. It returns the zero Addr if there is no host in it.
func SplitAddr(multiaddr string) (a Addr) {
	part := strings.Split(multiaddr, "/")
	if len(part) >= 3 {
		a.Kind, a.Host = part[1], part[2]
	}
	if len(part) == 5 && part[3] == "tcp" {
		a.TCPPort = part[4]
	}
	return a
}
