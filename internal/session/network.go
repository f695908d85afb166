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
	"shoal/swarm/member"
	"shoal/swarm/wire"
)

const (
	watchEvery = 3 * time.Second // between two looks at the paths to the other members
	callBacks  = 10              // tries to reach those who have only an old address
)

// listen creates the host unless there is one already, and makes it serve this session.
func (s *session) listen(ctx context.Context) (err error) {
	if s.host == nil {
		if s.host, err = newHost(ctx, s); err != nil {
			return err
		}
		if s.cfg.OnSelf != nil {
			s.cfg.OnSelf(s.host.Self())
		}
	}
	s.host.RelayFor(s.isMember)
	s.host.SetUplink(func() float64 {
		if node := s.chunks.node.Load(); node != nil {
			return node.Speed()
		}
		return 0
	})
	return nil
}

func newHost(ctx context.Context, s *session) (*peer.Host, error) {
	cfg := peer.Config{Identity: s.cfg.Identity, Listen: s.cfg.Listen, Announce: s.cfg.Announce,
		MapPorts: s.cfg.MapPorts, Carry: s.cfg.Carry / 8, Version: version.Version, Log: s.cfg.Log,
		MaxPeers: maxWorkers + 2*member.MaxMembers}
	if len(cfg.Listen) == 0 && len(cfg.Announce) > 0 { // nobody can have forwarded a random port
		if _, port, err := net.SplitHostPort(cfg.Announce[0]); err == nil {
			announced := cfg
			announced.Listen = []string{":" + port}
			h, err := s.links.newHost(ctx, s, announced)
			if err == nil {
				return h, nil
			}
			s.notice("this peer doesn't listen on the port that it announces: %v", err)
		}
	}
	return s.links.newHost(ctx, s, cfg)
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
func (s *session) watchNetwork(node *swarm.Node) (wait func()) {
	var watching sync.WaitGroup
	if kind == "daemon" {
		watching.Go(func() { s.tellCarried(node) })
		watching.Go(func() { s.tellCutOff(node) })
		watching.Go(func() { s.copies.watchStuck(node) })
		watching.Go(func() { s.starts.watch(node) })
		watching.Go(func() { s.followAddresses(node) })
	}
	if s.cfg.MapPorts && !s.cfg.Joins() && !s.starts.gathering.Load() {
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

// followAddresses dials the peers that may have lost this one: after it has started again, and after its address has
// changed. Workers and peers that wait have only its old address, but they use a connection that they are given.
func (s *session) followAddresses(node *swarm.Node) {
	had, calls := ownHosts(s.host.Addrs()), 0
	if s.links.earlier {
		calls = callBacks
	}
	lacks := func(list []string) func(string) bool {
		return func(host string) bool { return !slices.Contains(list, host) }
	}
	whileMember(node, func() {
		switch has := ownHosts(s.host.Addrs()); {
		case !slices.ContainsFunc(has, lacks(had)): // nothing new; the network may be down for now
		case !slices.ContainsFunc(had, lacks(has)):
			had = has
		default:
			if had, calls = has, callBacks; s.job == nil { // a scheduler's log is no place for a secret
				s.notice("this peer's address has changed, so its link is now: shoal join %s", s.ownLink())
			}
		}
		if calls > 0 {
			calls--
			callBack(node.Context(), s.host, s.links.now().Neighbours, s.isMember)
		}
	})
}

// ownHosts returns the hosts in those of addrs that lead straight to this machine from another.
func ownHosts(addrs []string) (hosts []string) {
	for _, a := range addrs {
		if at := contact.SplitAddr(a); at.TCPPort != "" && peer.ReachOf([]string{a}) > peer.ThisMachine {
			hosts = append(hosts, at.Host)
		}
	}
	return hosts
}

// callBack connects to peers, but leaves members to the log. It replaces a connection that has fallen silent.
func callBack(ctx context.Context, h *peer.Host, peers []swarm.Contact, isMember func(string) bool) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	var calling sync.WaitGroup
	for _, c := range peers {
		calling.Go(func() {
			if isMember(c.Peer) {
				return
			}
			conn, err := h.Open(ctx, c.Peer, c.Addrs, wire.ControlProtocol)
			if err == nil {
				conn.Close()
			} else if errors.Is(err, context.DeadlineExceeded) && !isMember(c.Peer) {
				h.Drop(c.Peer)
			}
		})
	}
	calling.Wait()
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
