//go:build !js

package peer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"
)

const (
	maxPoints    = 3                // meeting points in a peer's addresses
	checkInEvery = 10 * time.Second // some routers forget an idle connection after 30 s
	meetTimeout  = 3 * time.Second  // for one try to reach a meeting point
	meetAgain    = time.Second      // pause between tries
)

// Meet gets a place at a meeting point, such as `shoal relay`, and keeps it until the Host is closed. From then on
// Addrs includes addresses that lead through it. addr is host:port or a multiaddr. If the caller expects it to carry,
// token is the one in the link that was passed to Use; otherwise it is empty.
func (h *Host) Meet(ctx context.Context, addr, token string) error {
	targets, err := parseVia([]string{addr})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, viaTimeout)
	defer cancel()
	t := *targets[0]
	if err := h.meet(ctx, &t); err != nil {
		return err
	}
	if token != "" && h.reservations.limits(t.id) {
		return fmt.Errorf("%s: %w", addr, ErrWrongToken)
	}
	h.keepMeeting(&t, true)
	return nil
}

// KeepMeeting is like Meet, but returns at once. The meeting point need not be there yet, and may restart under another
// id.
func (h *Host) KeepMeeting(addr string) error {
	targets, err := parseVia([]string{addr})
	if err == nil {
		h.keepMeeting(targets[0], false)
	}
	return err
}

// serveRun keeps in touch with the meeting points of a link.
func (h *Host) serveRun(l Link) {
	var addrs []ma.Multiaddr
	for _, text := range l.Addrs {
		if a, err := parseAddr(text); err == nil {
			addrs = append(addrs, a)
		}
	}
	_, points := splitAddrs(addrs)
	for _, p := range points {
		if p.ID != h.host.ID() && len(p.Addrs) > 0 {
			h.keepMeeting(&target{text: p.ID.String(), addrs: p.Addrs, id: p.ID}, true)
		}
	}
}

// meet connects to a meeting point and gets a reservation. It fills in the target's id.
func (h *Host) meet(ctx context.Context, t *target) error {
	if err := h.reachOne(ctx, t); err != nil {
		return err
	}
	if err := h.visit(ctx, peer.AddrInfo{ID: t.id, Addrs: t.addrs}); err != nil {
		return fmt.Errorf("%s gives no reservation: %w", t.text, singleLine{err})
	}
	h.daemon.mu.Lock()
	defer h.daemon.mu.Unlock()
	h.daemon.points[t.id] = t.addrs
	return nil
}

// keepMeeting stays connected to a meeting point in the background. If sameID is false, it accepts any peer at that
// address.
func (h *Host) keepMeeting(t *target, sameID bool) {
	h.daemon.mu.Lock()
	defer h.daemon.mu.Unlock()
	if h.daemon.wanted[t.text] {
		return
	}
	h.daemon.wanted[t.text] = true
	h.daemon.named.Store(t.id, true) // before anything else dials it
	h.background(func() {
		for again := meetAgain; h.ctx.Err() == nil; pause(h.ctx, again) {
			if !sameID {
				t.id = ""
			}
			ctx, cancel := context.WithTimeout(h.ctx, h.patience.Limit(meetTimeout))
			err := h.meet(ctx, t)
			if cancel(); err == nil {
				h.Protect(t.id.String())
				err, again = h.stay(t.id), meetAgain
			} else if sameID { // it may be a member that has left for good
				again = min(2*again, checkInEvery)
			}
			h.log.Debug("not at a meeting point", "at", t.text, "err", err)
		}
	})
}

// stay checks in regularly until the connection to a meeting point fails. Each check-in renews this host's deposit.
func (h *Host) stay(id peer.ID) error {
	for {
		published, conn := h.published.next(), h.direct(id)
		if conn == nil || h.ctx.Err() != nil {
			return net.ErrClosed
		}
		if _, err := h.checkIn(h.ctx, conn, checkInRequest{Deposit: h.deposit()}); err != nil {
			if !h.isMember(id.String()) { // a member that is merely stopped keeps its streams
				conn.Close()
			}
			return err
		}
		for due, waiting := time.After(checkInEvery), true; waiting; {
			changed := h.connsChanged.next()
			if conn.IsClosed() {
				return net.ErrClosed
			}
			select {
			case <-changed:
			case <-due:
				waiting = false
			case <-published:
				waiting = false
			case <-h.ctx.Done():
				return ErrClosed
			}
		}
	}
}

// meetingPoints returns the relays through which others can reach this host: first those that the user or the link
// named, then members with a public address.
func (h *Host) meetingPoints() []peer.AddrInfo {
	var named, members []peer.AddrInfo
	conns := h.reservations.held()
	slices.SortStableFunc(conns, func(a, b network.Conn) int { // a member that was dialled can certainly be reached
		return cmp.Compare(b.Stat().Direction, a.Stat().Direction)
	})
	for _, c := range conns {
		id := c.RemotePeer()
		theirs := h.host.Peerstore().Addrs(id)
		h.daemon.mu.Lock()
		addrs := h.daemon.points[id]
		h.daemon.mu.Unlock()
		if addrs != nil {
			named = append(named, peer.AddrInfo{ID: id, Addrs: h.withPage(id, recertified(addrs, theirs))})
			continue
		}
		remote := c.RemoteMultiaddr()
		if kindOf(remote) == kindQUIC || !manet.IsPublicAddr(remote) { // QUIC may have gone through a punched hole
			continue
		}
		theirs = slices.DeleteFunc(dialable(theirs), func(a ma.Multiaddr) bool { return !a[0].Equal(&remote[0]) })
		if len(theirs) > 0 && kindOf(theirs[0]) == kindTCP {
			members = append(members, peer.AddrInfo{ID: id, Addrs: theirs[:min(len(theirs), int(kindCircuit))]})
		}
	}
	all := append(named, members...)
	return all[:min(len(all), maxPoints)]
}

// recertified returns the addresses of a relay with its current certificate hashes. It adds a WebTransport address
// beside each QUIC address, for pages that are served over HTTPS.
func recertified(addrs, current []ma.Multiaddr) (out []ma.Multiaddr) {
	for _, a := range addrs {
		switch kindOf(a) {
		case kindWebTransport:
		case kindQUIC:
			out = append(out, a, ma.Join(a, ma.StringCast("/webtransport")))
		default:
			out = append(out, a)
		}
	}
	return certified(out, current)
}

// meetingAddrs returns this host's addresses through its meeting points.
func (h *Host) meetingAddrs() (addrs []ma.Multiaddr) {
	for _, p := range h.meetingPoints() {
		for _, a := range p.Addrs {
			addrs = append(addrs, circuitVia(a, p.ID))
		}
	}
	return addrs
}

// watchAddrs signals when this host's own addresses change.
func (h *Host) watchAddrs() {
	const every = 5 * time.Second
	own := func() []string { return texts(advertised(h.listening(), h.forwarded())) }
	for before := own(); h.ctx.Err() == nil; {
		pause(h.ctx, every)
		if now := own(); !slices.Equal(now, before) {
			before = now
			h.addrsChanged.signal()
			h.published.signal()
		}
	}
}

// ErrWrongToken is wrapped by Meet when a relay doesn't accept the token.
var ErrWrongToken = errors.New("the relay doesn't accept this token: copy the address that `shoal relay` printed")
