package swarm

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"shoal/swarm/member"
	"shoal/swarm/wire"
)

const (
	carryDial  = time.Second // timeout for the hop from carrier to target
	carryBytes = 64 << 10    // copy buffer for each direction of a stream

	// maxRelays is the most streams that one member carries. It is enough even if no two other members reach each
	// other: each ordered pair needs one control stream and one stream per class of data.
	maxRelays = (member.MaxMembers - 1) * (member.MaxMembers - 2) * (1 + wire.Classes)
)

// handleRelay serves a relay stream, either as its carrier or as its target.
func (n *Node) handleRelay(peer string, conn net.Conn) {
	defer conn.Close()
	if !n.begin() {
		return
	}
	defer n.tasks.Done()
	defer context.AfterFunc(n.ctx, func() { conn.Close() })()

	err := n.relay(peer, conn)
	if err != nil && n.ctx.Err() == nil {
		n.cfg.Log.Debug("relay stream ended", "peer", peer, "err", err)
	}
}

func (n *Node) relay(peer string, conn net.Conn) error {
	m, done, err := n.firstMessage(peer, conn)
	if err != nil {
		return err
	}
	done()
	switch m.Kind {
	case wire.ControlRelay:
		return n.carry(peer, conn, m)
	case wire.ControlCarried:
		return n.carried(peer, conn, m)
	}
	return fmt.Errorf("a relay stream began with a message of kind %d", m.Kind)
}

// carry forwards a stream from peer to the target that m names. Both must be members. It runs until either one closes
// the stream or is removed.
func (n *Node) carry(peer string, conn net.Conn, m *wire.Control) error {
	now := n.known.Load()
	to, ok := now.members[m.To]
	toMe := *m
	toMe.To = n.id
	switch why := n.refuseMember(now, peer, &toMe); {
	case why != "":
		return n.finalReply(conn, refusal(why))
	case !ok || to.ID == n.id || to.ID == m.From || !relayed(m.Protocol):
		return n.finalReply(conn, refusal("there is nobody to carry this to"))
	}
	select {
	case n.relays <- struct{}{}:
		defer func() { <-n.relays }()
	default:
		return n.finalReply(conn, refusal("it already carries too many streams"))
	}
	onward, err := n.carryOn(peer, to, m.Protocol)
	if err != nil {
		no := refusal("it can't reach the target either")
		no.Have = errors.Is(err, ErrRefused)
		return errors.Join(err, n.finalReply(conn, no))
	}
	defer onward.Close()
	if !n.track(m.From, conn) {
		return nil
	}
	defer n.untrack(m.From, conn)
	if !n.track(to.ID, onward) {
		return nil
	}
	defer n.untrack(to.ID, onward)
	if err := n.reply(conn, &wire.Control{Kind: wire.ControlAccept}); err != nil {
		return err
	}
	defer context.AfterFunc(n.ctx, func() { onward.Close() })()
	return n.copyBoth(conn, onward)
}

func relayed(protocol string) bool {
	return protocol == wire.ControlProtocol || protocol == wire.DataProtocol
}

// carryOn opens the hop to the target and tells it where the stream comes from.
func (n *Node) carryOn(origin string, to Member, protocol string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(n.ctx, n.patience.limit(carryDial))
	defer cancel()
	m := n.toMember(wire.ControlCarried, to.ID)
	m.Peer, m.Protocol = origin, protocol
	conn, answer, err := n.openRelay(ctx, to, m)
	if err != nil {
		return nil, err
	}
	if answer.Kind != wire.ControlAccept {
		conn.Close()
		return nil, refusedRelay(to.Peer, answer)
	}
	return conn, nil
}

// copyBoth copies between two streams until one of them ends, and then ends both.
func (n *Node) copyBoth(a, b net.Conn) error {
	for _, c := range []net.Conn{a, b} {
		if err := c.SetDeadline(time.Time{}); err != nil {
			return err
		}
	}
	var errs [2]error
	var both sync.WaitGroup
	for i, way := range [][2]net.Conn{{a, b}, {b, a}} {
		both.Go(func() {
			_, errs[i] = io.CopyBuffer(struct{ io.Writer }{way[1]}, struct{ io.Reader }{way[0]}, make([]byte, carryBytes))
			a.Close()
			b.Close()
		})
	}
	both.Wait()
	return errors.Join(errs[:]...)
}

// carried serves a carried stream as if it came directly from m.Peer. It takes the carrier's word for that, since
// members of a run are trusted.
func (n *Node) carried(peer string, conn net.Conn, m *wire.Control) error {
	if why := n.refuseMember(n.known.Load(), peer, m); why != "" {
		return n.finalReply(conn, refusal(why))
	}
	if !relayed(m.Protocol) {
		return n.finalReply(conn, refusal("no such protocol"))
	}
	if !n.track(m.From, conn) { // reset the stream if the carrier is removed
		return nil
	}
	defer n.untrack(m.From, conn)
	if err := n.reply(conn, &wire.Control{Kind: wire.ControlAccept}); err != nil {
		return err
	}
	if err := conn.SetDeadline(time.Time{}); err != nil {
		return err
	}
	if m.Protocol == wire.DataProtocol {
		n.exchange.handle(m.Peer, conn)
	} else {
		n.handleControl(m.Peer, carriedHere{conn})
	}
	return nil
}
