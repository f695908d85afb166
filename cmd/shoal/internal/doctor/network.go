//go:build !js

package doctor

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"shoal/internal/contact"
	"shoal/peer"
	"shoal/swarm"
)

// clockSlack is the largest difference between clocks that is not worth a warning. Reservations last an hour.
const clockSlack = 10 * time.Minute

// network checks this machine's addresses, and how the peers that it has met see it.
func (e *exam) network(ctx context.Context) {
	seen := e.host.Sightings(ctx)
	v4, v6 := ownIPs(e.host.Addrs())
	own := strings.Join(slices.Concat(v4, v6)[:min(len(v4)+len(v6), 2)], ", ")
	switch {
	case own == "":
		e.pass("you", "only loopback addresses, which is enough for a run on this machine")
	case len(seen) == 0:
		e.pass("you", "%s; not seen from outside", own)
	case slices.Contains(slices.Concat(v4, v6), seen[0].IP.String()):
		e.pass("you", "%s, a public address", seen[0].IP)
	default:
		e.pass("you", "%s, behind a router; peer %s sees you as %s", own, swarm.Short(seen[0].Observer), seen[0].IP)
	}
	if len(seen) > 0 {
		e.udp(seen)
		e.port(ctx, seen[0])
	}
	public := func(ip string) bool { return peer.ReachOf([]string{"/ip6/" + ip}) == peer.OverIPv6 }
	if i := slices.IndexFunc(v6, public); i >= 0 {
		e.pass("IPv6", "%s", v6[i])
	} else {
		e.pass("IPv6", "no public address")
	}
	if len(seen) > 0 {
		e.clock(seen[0].Clock.Abs())
	}
}

// ownIPs returns the IP addresses of this machine's interfaces, except loopback.
func ownIPs(addrs []string) (v4, v6 []string) {
	for _, a := range addrs {
		switch addr := contact.SplitAddr(a); {
		case addr.TCPPort == "" || peer.ReachOf([]string{a}) == peer.ThisMachine:
		case addr.Kind == "ip4":
			v4 = append(v4, addr.Host)
		case addr.Kind == "ip6":
			v6 = append(v6, addr.Host)
		}
	}
	return v4, v6
}

// udp says what the router does with UDP, which decides whether holes can be punched.
func (e *exam) udp(seen []peer.Sighting) {
	seen = slices.DeleteFunc(slices.Clone(seen), func(s peer.Sighting) bool { return !s.Outer.IsValid() })
	const carried = "so connections to most other homes have to be carried"
	if len(seen) == 0 {
		e.pass("UDP", "blocked, here or at the other end")
		e.hinders = "UDP is blocked, " + carried + ": allow outgoing UDP if you can"
		return
	}
	first := seen[0].Outer
	seen = slices.DeleteFunc(seen, func(s peer.Sighting) bool { return s.Outer.Addr().Is4() != first.Addr().Is4() })
	symmetric := "Your router picks a new port for each destination, " + carried + ": a forwarded port avoids that"
	switch {
	case slices.ContainsFunc(seen, func(s peer.Sighting) bool { return s.Outer != first }):
		e.pass("UDP", "passes, but the router is symmetric: two peers see different ports")
		e.hinders = symmetric
	case len(seen) > 1 || int(first.Port()) == seen[0].UDPPort:
		e.pass("UDP", "passes, and the port stays the same: direct connections to most homes work")
	default: // one observer can't tell a fixed new port from one for each destination
		e.pass("UDP", "passes, but the router changes the port: it is probably symmetric")
		e.hinders = strings.Replace(symmetric, "router", "router probably", 1)
	}
}

// port says whether others can dial this machine.
func (e *exam) port(ctx context.Context, seen peer.Sighting) {
	name := fmt.Sprint("port ", seen.TCPPort)
	if seen.Open {
		e.pass(name, "open from outside: this machine can be a meeting point")
		e.hinders = ""
		return
	}
	switch forwarded := e.host.Forwarded(ctx); {
	case forwarded != "":
		e.pass(name, "the router forwards %s to it", forwarded)
		e.hinders = ""
	case e.MapPorts:
		e.pass(name, "closed from outside, and the router has granted no forwarding (UPnP, NAT-PMP); fine for joining")
	default:
		e.pass(name, "closed from outside; fine for joining")
	}
}

func (e *exam) clock(off time.Duration) {
	if off > clockSlack {
		e.fail("clock", fmt.Sprintf("%v off", off.Round(time.Second)),
			"this machine's clock or the other peer's is wrong, so reservations and certificates look expired: set it")
		return
	}
	e.pass("clock", "%.1f s off", off.Seconds())
}
