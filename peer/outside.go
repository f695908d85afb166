//go:build !js

package peer

import (
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	ma "github.com/multiformats/go-multiaddr"
)

const knockTimeout = 2200 * time.Millisecond // Windows takes 2 s to report a refusal

// Knock tries each TCP address among addrs, those of meeting points included, and reports what happened. It only
// connects, so it doesn't learn which peer is there.
func Knock(ctx context.Context, addrs []string) (list []Knocked) {
	for _, text := range addrs {
		a, err := parseAddr(text)
		if _, relayed := relayOf(a); relayed {
			a = a[:len(a)-2]
		}
		if err == nil && kindOf(a) == kindTCP {
			list = append(list, Knocked{Addr: net.JoinHostPort(a[0].Value(), a[1].Value()), Reach: reachOf(a)})
		}
	}
	var all sync.WaitGroup
	for i := range list {
		all.Go(func() { list[i].Result = knock(ctx, list[i].Addr, knockTimeout) })
	}
	all.Wait()
	return list
}

// Sighting is how one relay sees this host.
type Sighting struct {
	Observer string         // the relay's peer id
	IP       netip.Addr     // where the connection came from
	TCPPort  int            // the port that this host listens on; 0 if there is none
	Open     bool           // the relay could connect to that port
	UDPPort  int            // the port of this host's QUIC socket; 0 if there is none
	Outer    netip.AddrPort // that socket as the relay sees it; zero if no UDP got through
	Clock    time.Duration  // how far this machine's clock is ahead of the relay's
}

// Sightings asks a few relays in other networks how they see this host. It takes up to 3 s.
func (h *Host) Sightings(ctx context.Context) []Sighting {
	h.Settle(ctx)
	var tcp int
	for _, a := range h.listening() {
		if kindOf(a) == kindTCP && a[0].Protocol().Code == ma.P_IP4 {
			_, tcp = portOf(a)
		}
	}
	var list []*Sighting
	var all sync.WaitGroup
	for _, c := range h.reservations.held() {
		if len(list) == maxPoints || reachOf(c.RemoteMultiaddr()) < OverIPv6 {
			continue
		}
		s := &Sighting{Observer: c.RemotePeer().String(), TCPPort: tcp}
		list = append(list, s)
		if socket := h.daemon.stun.socketFor(remoteIP(c)); socket != nil {
			s.UDPPort = socket.LocalAddr().(*net.UDPAddr).Port
		}
		all.Go(func() { s.Outer, _ = h.observe(ctx, c) })
		all.Go(func() {
			if a, err := h.checkIn(ctx, c, checkInRequest{Knock: uint16(tcp)}); err == nil {
				s.IP, s.Open, s.Clock = a.Seen, a.Open, time.Since(a.Now)
			}
		})
	}
	all.Wait()
	var seen []Sighting
	for _, s := range slices.DeleteFunc(list, func(s *Sighting) bool { return !s.IP.IsValid() }) {
		seen = append(seen, *s)
	}
	return seen
}
