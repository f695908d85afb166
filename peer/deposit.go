//go:build !js

package peer

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"slices"

	"github.com/libp2p/go-libp2p/core/network"
	ma "github.com/multiformats/go-multiaddr"
)

const (
	// findProtocol asks for the deposits under a key. Its answer is a list of sealed links.
	findProtocol = "/shoal/find/1"
	maxAnswered  = 4 // deposits in an answer
)

// deposit returns this member's link for a meeting point, or nil before ProvideRun.
func (h *Host) deposit() *deposit {
	provided := h.provided.Load()
	if provided == nil {
		return nil
	}
	l := *provided
	l.Peer, l.Addrs = h.Self(), h.Addrs()
	return seal(l)
}

// Short returns "CODE@HOST:PORT" for the run that was passed to ProvideRun. The address is that of a meeting point, or
// else one at which this host can be dialled from outside. Short returns "" if there is neither.
func (h *Host) Short() string {
	var addrs []ma.Multiaddr
	for _, p := range h.meetingPoints() {
		addrs = append(addrs, p.Addrs...)
	}
	addrs = append(addrs, slices.DeleteFunc(h.addrs(), func(a ma.Multiaddr) bool { return reachOf(a) != Anywhere })...)
	i := slices.IndexFunc(addrs, func(a ma.Multiaddr) bool { return kindOf(a) == kindTCP })
	if l := h.provided.Load(); l != nil && i >= 0 {
		return l.Code() + "@" + net.JoinHostPort(addrs[i][0].Value(), addrs[i][1].Value())
	}
	return ""
}

// FindCode asks the member or meeting point at addr for the link that has a code. If it has none, the error wraps
// ErrRunNotFound.
func (h *Host) FindCode(ctx context.Context, code, addr string) (Link, error) {
	targets, err := parseVia([]string{addr})
	if err != nil {
		return Link{}, err
	}
	if err := h.reach(ctx, targets); err != nil {
		return Link{}, err
	}
	conn := h.direct(targets[0].id)
	if conn == nil {
		return Link{}, fmt.Errorf("ask %s: %w", addr, ErrUnreachable)
	}
	var sealed [][]byte
	if err := h.request(ctx, conn, findProtocol, depositKey(code), &sealed); err != nil {
		return Link{}, fmt.Errorf("ask %s: %w", addr, singleLine{err})
	}
	l, ok := unseal(code, sealed)
	if !ok {
		return Link{}, fmt.Errorf("%w: %s knows no run with this code", ErrRunNotFound, addr)
	}
	return l, nil
}

// Deposited returns a link with the given code that a connected member has left at this host.
func (h *Host) Deposited(code string) (Link, bool) {
	return unseal(code, h.daemon.relay.deposits(depositKey(code)))
}

func (r *relayService) answerFind(_ context.Context, _ network.Conn, key []byte) [][]byte {
	if own := r.host.deposit(); own != nil && bytes.Equal(own.Key, key) {
		return [][]byte{own.Sealed}
	}
	return r.deposits(key)
}

func (r *relayService) deposits(key []byte) (sealed [][]byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, g := range r.guests {
		if g.deposit != nil && bytes.Equal(g.deposit.Key, key) && len(sealed) < maxAnswered {
			sealed = append(sealed, g.deposit.Sealed)
		}
	}
	return sealed
}
