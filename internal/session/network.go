package session

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"shoal/internal/contact"
	"shoal/internal/setting"
	"shoal/internal/version"
	"shoal/peer"
	"shoal/swarm"
)

// watchEvery is the time between two looks at the paths to the other members.
const watchEvery = 3 * time.Second

// listen creates the host, unless there is one already.
func (s *session) listen(ctx context.Context) (err error) {
	if s.host != nil {
		return nil
	}
	cfg := peer.Config{Identity: s.cfg.Identity, Listen: s.cfg.Listen, Announce: s.cfg.Announce,
		MapPorts: s.cfg.MapPorts, Carry: s.cfg.Carry / 8, Version: version.Version, Log: s.cfg.Log}
	if len(cfg.Listen) == 0 && len(cfg.Announce) > 0 { // nobody can have forwarded a random port
		if _, port, err := net.SplitHostPort(cfg.Announce[0]); err == nil {
			announced := cfg
			announced.Listen = []string{":" + port}
			if s.host, err = peer.New(ctx, announced); err != nil {
				s.notice("this peer doesn't listen on the port that it announces: %v", err)
			}
		}
	}
	if s.host == nil {
		s.host, err = peer.New(ctx, cfg)
	}
	if err != nil {
		return err
	}
	s.host.RelayFor(s.isMember)
	s.host.SetUplink(func() float64 {
		if node := s.chunks.node.Load(); node != nil {
			return node.Speed()
		}
		return 0
	})
	if s.cfg.OnSelf != nil {
		s.cfg.OnSelf(s.host.Self())
	}
	return nil
}

func (s *session) transport() swarm.Transport {
	if s.cfg.Hooks.WrapTransport != nil {
		return s.cfg.Hooks.WrapTransport(contact.Transport{Host: s.host})
	}
	return contact.Transport{Host: s.host}
}

// meet tells the host about the run, and gets a place at Config.Relay.
func (s *session) meet(ctx context.Context) error {
	token, addr, _ := peer.CutCode(s.cfg.Relay) // checked by shoal.Config.Check
	if token != "" {
		s.link.Token = token
	}
	if s.host.Use(s.link); addr == "" {
		return nil
	}
	if err := s.host.Meet(ctx, addr, token); err != nil {
		return setting.Invalid("relay", err)
	}
	return nil
}

// checkPath keeps a peer from rejoining if tensors can't reach it any more. It would be lost again at once, over and
// over. For a first join, fetchTask has checked that.
func (s *session) checkPath(ctx context.Context, to swarm.Contact) error {
	if s.chunks.node.Load() == nil || !s.host.Path(to.Peer).Limited {
		return nil
	}
	l := s.link
	l.Peer, l.Addrs = to.Peer, to.Addrs
	if _, err := contact.Describe(ctx, s.host, s.transport(), l, s.say); errors.Is(err, contact.ErrNoPath) {
		return err
	}
	return nil // joining reports any other error
}

// watchNetwork looks after the network while the current membership lasts. Call wait after closing the node.
func (s *session) watchNetwork() (wait func()) {
	node := s.node
	var watching sync.WaitGroup
	if kind == "daemon" {
		watching.Go(func() { s.tellCarried(node) })
		watching.Go(func() { s.tellCutOff(node) })
		watching.Go(func() { s.copies.watchStuck(node) })
	}
	if s.job != nil {
		watching.Go(func() { s.job.recoverFromDeaths(node) })
	}
	if s.cfg.MapPorts && !s.cfg.Joins() {
		watching.Go(func() {
			if at := s.host.Forwarded(node.Context()); at != "" {
				s.notice("the router now forwards a port to this peer, so anyone can join with: shoal join %s@%s",
					s.link.Code(), at)
			}
		})
	}
	return watching.Wait
}

// whileMember calls f regularly until the membership ends.
func whileMember(node *swarm.Node, f func()) {
	tick := time.NewTicker(watchEvery)
	defer tick.Stop()
	for {
		select {
		case <-tick.C:
			f()
		case <-node.Context().Done():
			return
		}
	}
}

// tellCutOff tells the user when this peer loses its last meeting point, and when it has one again.
func (s *session) tellCutOff(node *swarm.Node) {
	reachable := func() bool { return peer.ReachOf(s.host.Addrs()) == peer.Anywhere }
	was, told := reachable(), false
	whileMember(node, func() {
		switch is := reachable(); {
		case was && !is:
			was, told = false, true
			s.notice("no relay or public member answers: until one is back, peers in other networks can't connect to this one")
		case is && told:
			was, told = true, false
			s.notice("peers in other networks can connect to this one again")
		case is:
			was = true
		}
	})
}

// tellCarried tells the user when connections to daemons stay carried. For browsers that is normal.
func (s *session) tellCarried(node *swarm.Node) {
	looks := 0 // in a row that found some; one is not enough, because most circuits last only a moment
	whileMember(node, func() {
		var carriers []string
		for _, p := range node.Members() {
			if by := s.host.Path(p.Peer).Carrier; by != "" && p.Offer.Kind == "daemon" {
				carriers = append(carriers, swarm.Short(by))
			}
		}
		if looks++; len(carriers) == 0 {
			looks = 0
		}
		if n := len(carriers); looks == 2 {
			slices.Sort(carriers)
			s.notice("no direct connection to %d of %d other peers: the traffic is carried by %s",
				n, len(node.Members())-1, strings.Join(slices.Compact(carriers), ", "))
		}
	})
}

// carriedPeers counts the members whose connection to this peer is carried.
func (s *session) carriedPeers() (n int) {
	for _, p := range s.node.Members() {
		if s.host.Path(p.Peer).Carrier != "" {
			n++
		}
	}
	return n
}
