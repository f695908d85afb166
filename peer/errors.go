package peer

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"syscall"

	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/sec"
	"github.com/libp2p/go-libp2p/p2p/net/swarm"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"
)

var (
	// ErrClosed is returned after Close.
	ErrClosed = errors.New("peer: host is closed")

	// ErrUnreachable is wrapped by Open when no address of the peer could be dialled.
	ErrUnreachable = errors.New("it can't be reached")

	// ErrRefused is wrapped by Open, along with ErrUnreachable, when the machine of a previously connected peer refuses
	// connections. This shows that the peer's process has ended, which silence would not.
	ErrRefused = errors.New("its program has ended")

	// ErrWrongPeer is wrapped by Open, along with ErrUnreachable, when another peer answered at one of the addresses.
	ErrWrongPeer = errors.New("another peer answers there")

	// ErrHere is wrapped by Open, along with ErrUnreachable, when all refusals came from this machine. Either the peer
	// ran here and has ended, or it runs elsewhere and its address also belongs to this machine.
	ErrHere = errors.New("the connection was refused by this machine")

	// ErrNoMeetingPoint is wrapped by Open, along with ErrUnreachable, when none of the peer's meeting points answers.
	ErrNoMeetingPoint = errors.New("its meeting point doesn't answer")

	// ErrNotMet is wrapped by Open, along with ErrUnreachable, when a meeting point answers but doesn't reach the peer.
	ErrNotMet = errors.New("it is not at its meeting point")

	// ErrProtocol is wrapped by Open when the peer has no handler for the protocol.
	ErrProtocol = errors.New("peer doesn't speak this protocol; it may run another version of the program")

	// ErrPortInUse is wrapped by New when something else listens on an address.
	ErrPortInUse = errors.New("port is in use; choose another one to listen on, or stop the program that uses it")
)

const maxCauses = 4 // addresses that a dial error lists

// dialError condenses libp2p's error, which has a line per address, into one line.
func dialError(ctx context.Context, id peer.ID, tried []ma.Multiaddr, err error) error {
	return dialErrorOf(ctx, "peer "+short(id), tried, err)
}

// dialErrorOf is dialError for a peer whose id may be unknown.
func dialErrorOf(ctx context.Context, who string, tried []ma.Multiaddr, err error) error {
	if errors.Is(ctx.Err(), context.Canceled) {
		return fmt.Errorf("dial %s: %w", who, context.Canceled)
	}
	wrapped := []any{ErrUnreachable}
	verbs := "%w"
	var wrong sec.ErrPeerIDMismatch
	var report *swarm.DialError
	var failed []swarm.TransportError
	if errors.As(err, &report) {
		failed = withoutLoopback(report.DialErrors)
	}
	if errors.As(err, &wrong) {
		wrapped, verbs = append(wrapped, ErrWrongPeer), "%w: %w"
	} else if refusedHere(failed) {
		wrapped, verbs = append(wrapped, ErrHere), "%w: %w"
	}
	if ctx.Err() != nil {
		wrapped, verbs = append(wrapped, ctx.Err()), verbs+": %w"
	}
	head := fmt.Errorf(verbs, wrapped...)

	switch {
	case len(failed) > 0:
		return fmt.Errorf("dial %s: %w (%s)", who, head, causes(failed))
	case len(tried) == 0:
		return fmt.Errorf("dial %s: %w: no address is known", who, head)
	case ctx.Err() != nil:
		return fmt.Errorf("dial %s: %w (no answer from %s)", who, head, list(tried))
	}
	return fmt.Errorf("dial %s: %w (%s): %s", who, head, list(tried), cause(err))
}

// withoutLoopback drops the errors for loopback addresses, unless there are no others. They say nothing about a remote
// machine.
func withoutLoopback(all []swarm.TransportError) []swarm.TransportError {
	elsewhere := func(e swarm.TransportError) bool { return !manet.IsIPLoopback(e.Address) }
	if slices.ContainsFunc(all, elsewhere) {
		all = slices.DeleteFunc(slices.Clone(all), func(e swarm.TransportError) bool { return !elsewhere(e) })
	}
	return all
}

// refusedHere reports whether connections were refused, and all of them by this machine.
func refusedHere(failed []swarm.TransportError) bool {
	own, err := net.InterfaceAddrs()
	here := false
	for _, e := range failed {
		if !refused(e.Cause) {
			continue
		}
		ip, _ := manet.ToIP(e.Address)
		here = ip != nil && (ip.IsLoopback() || slices.ContainsFunc(own, func(a net.Addr) bool {
			n, ok := a.(*net.IPNet)
			return ok && n.IP.Equal(ip)
		}))
		if !here {
			return false
		}
	}
	return here && err == nil
}

// causes formats dial errors as "address: cause; address, address: cause".
func causes(failed []swarm.TransportError) string {
	var order []string
	where := map[string][]ma.Multiaddr{}
	for _, e := range failed {
		why := cause(e.Cause)
		if where[why] == nil {
			order = append(order, why)
		}
		where[why] = append(where[why], e.Address)
	}
	var parts []string
	for _, why := range order {
		parts = append(parts, list(where[why])+": "+why)
	}
	return strings.Join(parts, "; ")
}

func list(addrs []ma.Multiaddr) string {
	var names []string
	for i, a := range addrs {
		if i == maxCauses {
			names = append(names, fmt.Sprintf("%d more", len(addrs)-i))
			break
		}
		names = append(names, brief(a))
	}
	return strings.Join(names, ", ")
}

// brief formats an address for people to read: "192.0.2.7:4001/tcp".
func brief(a ma.Multiaddr) string {
	if k := kindOf(a); k == kindOther || k == kindCircuit {
		return a.String()
	}
	host := a[0].Value()
	if strings.Contains(host, ":") {
		host = "[" + host + "]"
	}
	return fmt.Sprintf("%s:%s/%s", host, a[1].Value(), kindOf(a))
}

// cause says why one dial failed, in a few words.
func cause(err error) string {
	var wrong sec.ErrPeerIDMismatch
	var errno syscall.Errno
	var timeout net.Error
	switch {
	case errors.As(err, &wrong):
		return "peer " + short(wrong.Actual) + " is there instead"
	case errors.Is(err, context.DeadlineExceeded), errors.Is(err, os.ErrDeadlineExceeded),
		errors.As(err, &timeout) && timeout.Timeout():
		return "no answer"
	case errors.Is(err, context.Canceled):
		return "given up"
	case errors.Is(err, swarm.ErrNoTransport):
		return "no such transport here"
	case errors.Is(err, swarm.ErrDialToSelf):
		return "it is this peer's own address"
	case errors.As(err, &errno):
		return errno.Error()
	}
	text := oneLine(err.Error())
	if strings.Contains(text, "INTERNAL_ERROR (local)") { // QUIC's wrapper for a system error, which comes last
		text = text[strings.LastIndex(text, ": ")+1:]
	}
	return strings.TrimSpace(text)
}

// CheckListen validates an entry of Config.Listen.
func CheckListen(addr string) error {
	_, err := parseListen(addr)
	return err
}

// CheckAnnounce validates an entry of Config.Announce.
func CheckAnnounce(addr string) error {
	_, err := parseAnnounce(addr)
	return err
}

// listenError explains why listening on an address failed.
func listenError(a ma.Multiaddr, err error) error {
	if errors.Is(err, syscall.EADDRINUSE) || strings.Contains(err.Error(), "address already in use") ||
		strings.Contains(err.Error(), "Only one usage of each socket address") {
		return fmt.Errorf("peer: listen on %s: %w", brief(a), ErrPortInUse)
	}
	var errno syscall.Errno
	if errors.As(err, &errno) {
		return fmt.Errorf("peer: listen on %s: %w", brief(a), errno)
	}
	return fmt.Errorf("peer: listen on %s: %w", brief(a), singleLine{err})
}

// singleLine is an error whose text has no line breaks.
type singleLine struct{ error }

func (e singleLine) Error() string { return oneLine(e.error.Error()) }
func (e singleLine) Unwrap() error { return e.error }

func oneLine(s string) string {
	const limit = 400 // bytes
	s = strings.Join(strings.Fields(s), " ")
	if len(s) > limit {
		s = strings.ToValidUTF8(s[:limit], "") + "..."
	}
	return s
}

// short abbreviates a peer id to its last characters, because all Ed25519 ids start the same way.
func short(id peer.ID) string {
	s := id.String()
	return "…" + s[max(0, len(s)-8):]
}
