package contact

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"shoal/internal/setting"
	"shoal/peer"
	"shoal/swarm"
)

const (
	tellAfter = time.Second // the user is told what is being tried

	// localPatience is how long a link without a public address gets. Some dials would take 10 s to time out.
	localPatience = 2500 * time.Millisecond

	visitTimeout = 3 * time.Second // for reaching the other daemons
)

// Advice says who can't use a link with these addresses, and what to do about it. It returns "" if anybody can.
func Advice(addrs []string) string {
	switch peer.ReachOf(addrs) {
	case peer.ThisMachine:
		return "the link works only on the machine that made it"
	case peer.ThisNetwork:
		return "the link works only in the network that it was made in. " + openUp
	case peer.OverIPv6:
		return "from other networks the link works only over IPv6, and only if the router lets that in. " + openUp
	}
	return ""
}

const openUp = "To let others in, run `shoal relay` on a host that everybody can reach, such as a rented one, " +
	"and " + setting.UseRelay

// ErrNoPath means that the run was found, but nobody carries this peer's traffic.
var ErrNoPath = errors.New("the routers allow no direct connection to the run, and its relay doesn't carry for it: " +
	"start the run with the whole TOKEN@HOST:PORT that `shoal relay --carry 20Mbit` prints, " +
	"or let a machine with a public address join first")

// Describe asks the peer in a link for the run's description. It also makes sure that tensors can reach that peer. t is
// h's transport.
func Describe(ctx context.Context, h *peer.Host, t swarm.Transport, l peer.Link, notice func(string)) ([]byte, error) {
	asking, cancel := context.WithCancelCause(ctx)
	var watch sync.WaitGroup
	watch.Go(func() { watchDial(asking, h, l, notice, cancel) })
	to := swarm.Contact{Peer: l.Peer, Addrs: l.Addrs}
	description, err := swarm.Describe(asking, t, to, l.Run, l.Secret)
	if early := context.Cause(asking); err != nil && errors.Is(early, peer.ErrUnreachable) {
		err = early
	}
	cancel(nil)
	watch.Wait()
	if err != nil {
		return nil, explain(err, l)
	}
	if !slices.ContainsFunc(l.Addrs, throughRelay) {
		return description, nil
	}
	// Public members become this peer's meeting points. If the relay doesn't carry, any other member might.
	limited := h.Path(l.Peer).Limited
	daemons := Visit(ctx, h, t, l, func(c swarm.Contact) bool { return limited || isPublic(c) })
	if h.Path(l.Peer).Limited && len(daemons) > 1 {
		h.Drop(l.Peer)
		if description, err = swarm.Describe(ctx, t, to, l.Run, l.Secret); err != nil {
			return nil, explain(err, l)
		}
	}
	if h.Path(l.Peer).Limited {
		return description, ErrNoPath
	}
	return description, nil
}

// watchDial tells the user about a slow dial. It gives up early if the link is for some local network, and nothing
// accepts connections at its addresses.
func watchDial(ctx context.Context, h *peer.Host, l peer.Link, notice func(string), giveUp func(error)) {
	late := time.After(localPatience)
	knocked := make(chan []peer.Knocked, 1)
	if peer.ReachOf(l.Addrs) == peer.ThisNetwork {
		var knocking sync.WaitGroup
		defer knocking.Wait()
		knocking.Go(func() { knocked <- peer.Knock(ctx, l.Addrs) })
	}
	select {
	case <-time.After(tellAfter):
	case <-ctx.Done():
		return
	}
	if path := h.Path(l.Peer); !path.Connected {
		notice("trying to reach peer " + swarm.Short(l.Peer) + " at " + hosts(l.Addrs) + " ...")
	} else if path.Carrier != "" {
		notice("met peer " + swarm.Short(l.Peer) + " through a relay, looking for a direct connection ...")
	}
	select {
	case <-late:
	case <-ctx.Done():
		return
	}
	select {
	case list := <-knocked:
		list = slices.DeleteFunc(list, func(k peer.Knocked) bool { return k.Reach == peer.ThisMachine })
		accepted := slices.ContainsFunc(list, func(k peer.Knocked) bool { return k.Result == peer.Accepted })
		if len(list) > 0 && !accepted && !h.Connected(l.Peer) {
			giveUp(fmt.Errorf("dial peer %s: %w (%s %s)", swarm.Short(l.Peer), peer.ErrUnreachable, list[0].Addr,
				list[0].Result))
		}
	case <-ctx.Done():
	}
}

// hosts lists the first few hosts in a link's addresses.
func hosts(addrs []string) string {
	var list []string
	for _, a := range addrs {
		host := SplitAddr(a).Host
		if host == "" || len(list) > 0 && peer.ReachOf([]string{a}) == peer.ThisMachine {
			continue
		}
		if throughRelay(a) {
			host = "the meeting point " + host
		}
		if !slices.Contains(list, host) {
			list = append(list, host)
		}
	}
	return strings.Join(list[:min(len(list), 3)], ", ")
}

// explain adds the likely cause and the remedy to a failure to reach the peer in a link.
func explain(err error, l peer.Link) error {
	if !errors.Is(err, peer.ErrUnreachable) {
		return err
	}
	const other = "any other member's link works too"
	switch reach := peer.ReachOf(l.Addrs); {
	case errors.Is(err, peer.ErrNotMet):
		return &fault{err, "peer " + swarm.Short(l.Peer) + " is not at its meeting point: the run is over, " +
			"or that peer has left it or is offline; " + other}
	case errors.Is(err, peer.ErrNoMeetingPoint):
		return &fault{err, "neither peer " + swarm.Short(l.Peer) + " nor its meeting point answers (" + hosts(l.Addrs) +
			"): check that `shoal relay` is running and that its port is open; " + other}
	case reach == peer.ThisMachine:
		return fmt.Errorf("%w: it has ended, or it is on another machine, which must listen on more than loopback", err)
	case reach < peer.Anywhere:
		return fmt.Errorf("%w: %s. If you are in that network, the peer has ended or a firewall is in the way",
			err, Advice(l.Addrs))
	}
	return fmt.Errorf("%w: is the run over, or is a firewall in the way? Any other peer of the run will do: "+
		"its link, or %s", err, setting.JoinVia+l.Invitation())
}

// fault is an error whose message replaces a long list of failed dials.
type fault struct {
	err  error
	text string
}

func (f *fault) Error() string { return f.text }
func (f *fault) Unwrap() error { return f.err }

// Visit connects to those of the run's other daemons that choose accepts, and returns all of its daemons. It returns
// nil if the peer in the link doesn't name them.
func Visit(ctx context.Context, h *peer.Host, t swarm.Transport, l peer.Link,
	choose func(swarm.Contact) bool) []swarm.Contact {
	ctx, cancel := context.WithTimeout(ctx, visitTimeout)
	defer cancel()
	all, _ := swarm.Daemons(ctx, t, swarm.Contact{Peer: l.Peer, Addrs: l.Addrs}, l.Run, l.Secret)
	var visits sync.WaitGroup
	for _, c := range all {
		if c.Peer != l.Peer && choose(c) {
			visits.Go(func() { _, _ = swarm.Describe(ctx, t, c, l.Run, l.Secret) }) // the caller looks at the paths
		}
	}
	visits.Wait()
	h.Settle(ctx)
	return all
}

// isPublic reports whether a daemon has a public address of its own.
func isPublic(c swarm.Contact) bool {
	return peer.ReachOf(slices.DeleteFunc(slices.Clone(c.Addrs), throughRelay)) == peer.Anywhere
}

func throughRelay(addr string) bool { return strings.HasSuffix(addr, "/p2p-circuit") }
