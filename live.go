package shoal

import (
	"context"
	"errors"
	"fmt"
	"time"

	"shoal/internal/text"
	"shoal/kernel"
	"shoal/peer"
	"shoal/status"
	"shoal/swarm"
)

// tellLive creates this peer's Live and passes it to Config.OnLive.
func (m *member) tellLive() {
	base := Status{RunID: m.runID, Name: text.Line(m.task.run.Name), Strategy: m.task.run.Mesh.Strategy,
		Peer: m.host.Self(), Steps: m.task.run.Train.Steps, Files: m.task.chunks != nil}
	m.live = newLive(base, m.host.Counts, m.traffic, m.relaying)
	m.live.belongs(m)
	m.live.entered(m.node)
	if m.cfg.OnLive != nil {
		m.cfg.OnLive(m.live)
	}
}

// relaying returns the traffic that this peer relays for others.
func (m *member) relaying() status.Relaying {
	r := m.host.Relaying()
	return status.Relaying{Circuits: r.Circuits, Peers: r.Peers, Bytes: r.Bytes,
		MostCircuits: r.MostCircuits, MostPeers: r.MostPeers}
}

// traffic returns the bytes that this peer has sent and received, by class.
func (m *member) traffic() []status.Traffic {
	node := m.chunks.known.Load()
	if node == nil {
		return nil
	}
	var list []status.Traffic
	for _, c := range node.Stats().Classes {
		list = append(list, status.Traffic{Class: c.Class, Codec: c.Codec, Sent: c.Sent, Received: c.Received})
	}
	sent, received := m.chunkBytes()
	return append(list, status.Traffic{Class: "data", Sent: sent, Received: received})
}

// membership is the part of a Live that is replaced when the peer rejoins.
type membership struct {
	inside  *member // nil in tests that have no run
	device  kernel.Device
	members func() []swarm.Member
}

// belongs points l at the peer's new membership.
func (l *Live) belongs(m *member) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.membership = membership{m, m.device, m.node.Members}
}

func (l *Live) computesWith() kernel.Device {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.device
}

// Backend returns the name of this peer's device, or "" before it has joined.
func (l *Live) Backend() string {
	if d := l.computesWith(); d != nil {
		return d.Name()
	}
	return ""
}

// Workers returns the number of compute workers in a browser, and 0 elsewhere.
func (l *Live) Workers() int {
	if d, ok := l.computesWith().(interface{ Workers() int }); ok {
		return d.Workers()
	}
	return 0
}

// Memory returns the number of bytes that this peer's tensors use now.
func (l *Live) Memory() (used int64) {
	if d := l.computesWith(); d != nil {
		for c := range kernel.NumClasses {
			used += d.Meter().Live(c)
		}
	}
	return used
}

// Transports lists the transports of this peer's open connections.
func (l *Live) Transports() []string {
	l.mu.Lock()
	inside := l.inside
	l.mu.Unlock()
	if inside == nil {
		return nil
	}
	return inside.host.Transports()
}

// Links returns a link through each other known member that can be dialled.
func (l *Live) Links() (links []string) {
	l.mu.Lock()
	inside, members := l.inside, l.members
	l.mu.Unlock()
	if inside == nil || members == nil {
		return nil
	}
	for _, p := range members() {
		if p.Peer == inside.host.Self() || p.Offer.Kind == "browser" {
			continue
		}
		link := peer.Link{Peer: p.Peer, Addrs: p.Addrs, Run: inside.link.Run, Secret: inside.link.Secret}.String()
		if link != "" {
			links = append(links, link)
		}
	}
	return links
}

// Recover continues a stuck run without its lost members.
func (l *Live) Recover(ctx context.Context) error {
	l.mu.Lock()
	node := l.node
	l.mu.Unlock()
	if node == nil {
		return errors.New("this peer is not in the run yet")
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
	node := l.node
	l.mu.Unlock()
	late := fmt.Errorf("the run's log has not answered in %v: see whether the run is stuck", readmitTime)
	ctx, cancel := context.WithTimeoutCause(ctx, readmitTime, late)
	defer cancel()
	return node.Readmit(ctx, ban.Peer)
}
