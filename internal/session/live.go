package session

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"shoal/internal/task"
	"shoal/internal/text"
	"shoal/kernel"
	"shoal/report"
	"shoal/status"
	"shoal/swarm"
)

// startLive creates this peer's Live and passes it to Config.OnLive. A later session takes the same Live over.
func (s *session) startLive() {
	base := status.Status{RunID: s.runID, Name: text.Line(s.task.Run.Name), Strategy: s.task.Run.Mesh.Strategy,
		Peer: s.host.Self(), Steps: s.task.Run.Train.Steps, Files: s.task.Chunks != nil,
		About: text.Line(s.task.Run.About), By: text.Line(s.task.Run.By)}
	first := s.live == nil
	if s.outSince = (time.Time{}); first {
		s.live = newLive(base, s.host.Counts, s.traffic, s.relaying)
	} else {
		s.live.restart(base, s.traffic)
	}
	s.live.attach(s)
	if s.node != nil { // nil on a peer that only computes
		s.live.entered(s.node)
	}
	if s.cfg.OnLive != nil && first {
		s.cfg.OnLive(s.live)
	}
}

// relaying returns the traffic that this peer relays for others.
func (s *session) relaying() status.Relaying {
	r := s.host.Relaying()
	return status.Relaying{Circuits: r.Circuits, Peers: r.Peers, Bytes: r.Bytes,
		MostCircuits: r.MostCircuits, MostPeers: r.MostPeers, Full: r.Full}
}

// traffic returns the bytes that this peer has sent and received, by class.
func (s *session) traffic() []status.Traffic {
	var list []status.Traffic
	if node := s.chunks.node.Load(); node != nil {
		for _, c := range node.Stats().Classes {
			list = append(list, status.Traffic{Class: c.Class, Codec: c.Codec, Sent: c.Sent, Received: c.Received})
		}
	}
	list = append(list, s.mode.traffic()...)
	sent, received := s.chunkBytes()
	return append(list, status.Traffic{Class: "data", Sent: sent, Received: received})
}

// membership is the part of a Live that is replaced when the peer rejoins.
type membership struct {
	session *session // nil in tests that have no run
	device  kernel.Device
}

// attach points l at the peer's new membership.
func (l *Live) attach(s *session) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.membership = membership{s, s.device}
}

func (l *Live) currentSession() *session {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.session
}

func (l *Live) currentDevice() kernel.Device {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.device
}

// Backend returns the name of this peer's device, or "" before it has joined.
func (l *Live) Backend() string {
	if d := l.currentDevice(); d != nil {
		return d.Name()
	}
	return ""
}

// Workers returns the number of compute workers in a browser, and 0 elsewhere.
func (l *Live) Workers() int {
	if d, ok := l.currentDevice().(interface{ Workers() int }); ok {
		return d.Workers()
	}
	return 0
}

// Memory returns the number of bytes that this peer's tensors use now.
func (l *Live) Memory() (used int64) {
	if d := l.currentDevice(); d != nil {
		for c := range kernel.NumClasses {
			used += d.Meter().Live(c)
		}
	}
	return used
}

// Transports lists the transports of this peer's open connections.
func (l *Live) Transports() []string {
	s := l.currentSession()
	if s == nil {
		return nil
	}
	return s.host.Transports()
}

// Links returns one link for each other known member that can be dialled.
func (l *Live) Links() (links []string) {
	s := l.currentSession()
	if s == nil {
		return nil
	}
	for _, p := range s.otherDaemons() {
		link := s.link
		if link.Peer, link.Addrs = p.Peer, p.Addrs; link.Check() == nil {
			links = append(links, link.String())
		}
	}
	return links
}

// otherDaemons returns the other members that can be dialled, as last known.
func (s *session) otherDaemons() (list []swarm.Contact) {
	node := s.chunks.node.Load()
	if node == nil {
		return s.chunks.members()
	}
	for _, p := range node.Members() {
		if p.Peer != s.host.Self() && p.Offer.Kind != "browser" {
			list = append(list, swarm.Contact{Peer: p.Peer, Addrs: p.Addrs})
		}
	}
	return list
}

// ShortLink returns CODE@HOST:PORT, or "".
func (l *Live) ShortLink() string {
	if s := l.currentSession(); s != nil {
		return s.host.Short()
	}
	return ""
}

var errNoMember = errors.New(
	"this peer is not in the run yet, or only computes: ask another member, or stop this one with Ctrl-C")

// Recover continues a stuck run without its lost members.
func (l *Live) Recover(ctx context.Context) error {
	l.mu.Lock()
	node := l.node
	l.mu.Unlock()
	if node == nil {
		return errNoMember
	}
	return node.Recover(ctx)
}

// readmitTime is how long the log may take to lift a ban.
const readmitTime = 10 * time.Second

// Readmit lifts the ban on the peer with the given id or id suffix.
func (l *Live) Readmit(ctx context.Context, peer string) error {
	s := l.Status()
	ban, err := s.FindBan(peer)
	if err != nil {
		return err
	}
	l.mu.Lock()
	node, session := l.node, l.session
	l.mu.Unlock()
	if node == nil {
		return errNoMember
	}
	late := fmt.Errorf("the run's log has not answered in %v: see whether the run is stuck", readmitTime)
	ctx, cancel := context.WithTimeoutCause(ctx, readmitTime, late)
	defer cancel()
	if session != nil {
		if err := session.mode.readmit(ctx, ban.Peer); err != nil {
			return err
		}
	}
	return node.Readmit(ctx, ban.Peer)
}

// Last reports whether this peer is the only daemon in the run.
func (l *Live) Last() bool {
	s := l.Status()
	return s.View > 0 && !slices.ContainsFunc(s.Members, func(m status.Member) bool {
		return m.Rank >= 0 && m.Kind == "daemon" && m.Peer != s.Peer
	})
}

// Overview holds the data from which shoal.About is built.
type Overview struct {
	Task   *task.Task
	Link   string // for joining through this peer
	Losses []float64
	Views  []report.View
}

// Overview returns the run's task and history, or nil before this peer has joined.
func (l *Live) Overview() *Overview {
	s := l.currentSession()
	if s == nil {
		return nil
	}
	p := s.history.copy()
	return &Overview{Task: s.task, Link: s.ownLink().String(), Losses: p.Losses, Views: p.Views}
}
