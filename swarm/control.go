package swarm

import (
	"bufio"
	"context"
	"crypto/subtle"
	"fmt"
	"net"
	"time"

	"shoal/swarm/member"
	"shoal/swarm/wire"
)

const (
	maxHandshakes    = 64 // concurrent handshakes; established streams don't count
	handshakeTimeout = 10 * time.Second
	idleTimeout      = 30 * time.Second // read timeout on a member's stream; far above the heartbeat interval
)

// begin adds the calling goroutine to n.tasks. It returns false if the node is closed.
func (n *Node) begin() bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return false
	}
	n.tasks.Add(1)
	return true
}

// track registers a stream to be reset when member id is removed. It returns false if the member is already gone or the
// node is closed. Otherwise the caller must call untrack.
func (n *Node) track(id uint64, conn net.Conn) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if _, ok := n.known.Load().members[id]; !ok || n.closed {
		return false
	}
	if n.conns[id] == nil {
		n.conns[id] = map[net.Conn]bool{}
	}
	n.conns[id][conn] = true
	return true
}

// untrack undoes track.
func (n *Node) untrack(id uint64, conn net.Conn) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.conns[id], conn)
	if len(n.conns[id]) == 0 {
		delete(n.conns, id)
	}
}

// handleControl serves an incoming control stream until it ends.
func (n *Node) handleControl(peer string, conn net.Conn) {
	defer conn.Close()
	if !n.begin() {
		return
	}
	defer n.tasks.Done()
	defer context.AfterFunc(n.ctx, func() { conn.Close() })()

	hello, err := n.shakeHands(peer, conn)
	if err == nil && hello != nil {
		err = n.readMember(hello, conn)
	}
	if err != nil && n.ctx.Err() == nil {
		n.cfg.Log.Debug("incoming control stream ended", "peer", peer, "err", err)
	}
}

// shakeHands answers the first message of a stream. It returns the message if it is an accepted Hello, and nil if the
// stream needs nothing more.
func (n *Node) shakeHands(peer string, conn net.Conn) (hello *wire.Control, err error) {
	m, done, err := n.firstMessage(peer, conn)
	if err != nil {
		return nil, err
	}
	defer done()
	switch m.Kind {
	case wire.ControlDescribe:
		return nil, n.finalReply(conn, n.answerDescribe(m))
	case wire.ControlDaemons:
		return nil, n.finalReply(conn, n.answerDaemons(m))
	case wire.ControlJoin:
		return nil, n.finalReply(conn, n.admit(peer, m))
	case wire.ControlHello:
		answer := n.answerHello(peer, m)
		if answer.Kind != wire.ControlAccept {
			return nil, n.finalReply(conn, answer)
		}
		return m, n.reply(conn, answer)
	case wire.ControlHistory, wire.ControlSnapshot, wire.ControlAdopt:
		return nil, n.finalReply(conn, n.answerMember(peer, m))
	}
	return nil, fmt.Errorf("a stream began with a message of kind %d", m.Kind)
}

// firstMessage reads a stream's first message. It holds one of the maxHandshakes slots until done is called.
func (n *Node) firstMessage(peer string, conn net.Conn) (m *wire.Control, done func(), err error) {
	select {
	case n.handshakes <- struct{}{}:
		done = func() { <-n.handshakes }
	default:
		return nil, nil, fmt.Errorf("more than %d handshakes at a time", maxHandshakes)
	}
	limit := wire.MaxHandshake
	for _, o := range n.known.Load().members {
		if o.Peer == peer { // a member may send a snapshot
			limit = wire.MaxControl
		}
	}
	if err = conn.SetDeadline(time.Now().Add(handshakeTimeout)); err == nil {
		m, err = wire.ReadControl(conn, limit)
	}
	if err != nil {
		done()
		return nil, nil, err
	}
	return m, done, nil
}

func (n *Node) reply(conn net.Conn, m *wire.Control) error {
	b, err := wire.AppendControl(nil, m)
	if err != nil {
		return err
	}
	return n.write(conn, b)
}

// finalReply replies and waits for the other side to close the stream. Closing it here could discard the reply.
func (n *Node) finalReply(conn net.Conn, m *wire.Control) error {
	if err := n.reply(conn, m); err != nil {
		return err
	}
	conn.Read(make([]byte, 1)) // blocks until the close or the deadline
	return nil
}

func refusal(reason string) *wire.Control {
	return &wire.Control{Kind: wire.ControlRefused, Reason: reason}
}

// refuseInvited returns why a peer's invitation is invalid for this run, or "".
func (n *Node) refuseInvited(m *wire.Control) string {
	is := func(secret string) bool { return subtle.ConstantTimeCompare([]byte(m.Secret), []byte(secret)) == 1 }
	switch {
	case m.Version != wire.ControlVersion:
		return fmt.Sprintf("it speaks version %d of the control protocol, the run speaks %d: "+
			"use the same release on all peers", m.Version, wire.ControlVersion)
	case m.Run != n.cfg.RunID:
		return "the link is for another run"
	case m.Kind != wire.ControlJoin && n.cfg.GuestSecret != "" && is(n.cfg.GuestSecret):
	case !is(n.cfg.Secret):
		return "the link's secret is wrong, or the run has new links"
	}
	return ""
}

// answerHello accepts a member's stream. A former member is told of its removal, since the log no longer reaches it
// (docs/internals/protocol.md, rule 16). A member whose admission isn't known here yet is refused, and will try again.
func (n *Node) answerHello(peer string, m *wire.Control) *wire.Control {
	now := n.known.Load()
	if why := n.refuseMember(now, peer, m); why != "" {
		if n.addressed(m) && now.removed(m) {
			return now.gone(m.From)
		}
		return &wire.Control{Kind: wire.ControlRefused, Reason: why, From: n.id, Generation: now.generation}
	}
	return &wire.Control{Kind: wire.ControlAccept}
}

// gone returns the message that tells a former member of its removal.
func (r *roster) gone(id uint64) *wire.Control {
	m := &wire.Control{Kind: wire.ControlGone, Index: r.applied, Generation: r.generation}
	m.Reason, m.Have = member.WhyGone(r.bans, id, "the others went on without it")
	return m
}

// removed reports whether m is from a former member. If this member's log is at least as advanced as the sender's, it
// includes the sender's admission, so a sender that isn't listed must have been removed.
func (r *roster) removed(m *wire.Control) bool {
	_, ok := r.members[m.From]
	return !ok && (m.Generation < r.generation || m.Generation == r.generation && m.Index <= r.applied)
}

// addressed reports whether m is for this process and its run.
func (n *Node) addressed(m *wire.Control) bool {
	return m.Version == wire.ControlVersion && m.Run == n.cfg.RunID && m.To == n.id
}

// refuseMember returns a reason to refuse m, or "" if m is from a member in the same generation of the log.
func (n *Node) refuseMember(now *roster, peer string, m *wire.Control) string {
	from, ok := now.members[m.From]
	switch {
	case m.Version != wire.ControlVersion:
		return fmt.Sprintf("control protocol version %d, want %d", m.Version, wire.ControlVersion)
	case !n.addressed(m):
		return "this is another run or process"
	case !ok || from.Peer != peer: // if it was only just admitted, it will try again
		return "not a member"
	case m.Generation != now.generation:
		return fmt.Sprintf("the log is in generation %d, not in %d", now.generation, m.Generation)
	}
	return ""
}

func (n *Node) answerDescribe(m *wire.Control) *wire.Control {
	if why := n.refuseInvited(m); why != "" {
		return refusal(why)
	}
	return &wire.Control{Kind: wire.ControlRun, Body: n.known.Load().run}
}

func (n *Node) answerDaemons(m *wire.Control) *wire.Control {
	if why := n.refuseInvited(m); why != "" {
		return refusal(why)
	}
	var list []Contact
	for _, p := range n.Members() {
		if p.Offer.Kind == "daemon" {
			list = append(list, Contact{Peer: p.Peer, Addrs: p.Addrs, Fingerprint: p.Offer.Fingerprint})
		}
	}
	body, err := wire.Marshal(list)
	if err != nil {
		return refusal(err.Error())
	}
	return &wire.Control{Kind: wire.ControlAnswer, Body: body}
}

// admit asks the log to admit a peer, or redirects it to the leader. A peer that gets no answer retries with the same
// id.
func (n *Node) admit(peer string, m *wire.Control) *wire.Control {
	if why := n.refuseInvited(m); why != "" {
		return refusal(why)
	}
	if m.Offer == nil {
		return refusal("the join request has no offer")
	}
	id, answer := m.From, make(chan *wire.Control, 1)
	if id == 0 { // older joiners don't choose an id themselves
		id = newMemberID()
	}
	asked := false
	n.call(func() {
		n.joins[id] = answer // supersedes any earlier request with this id
		var refused string
		if refused, asked = n.core.Admit(Member{ID: id, Peer: peer, Addrs: m.Addrs, Offer: *m.Offer}); refused != "" {
			n.answerJoin(id, n.refuseJoin(id, refused))
		}
	})
	defer n.call(func() {
		if n.joins[id] == answer {
			delete(n.joins, id)
		}
	})
	timer := time.NewTimer(handshakeTimeout / 2)
	defer timer.Stop()
	if asked {
		select {
		case a := <-answer:
			return a
		case <-timer.C:
		case <-n.ctx.Done():
		}
	}
	to := n.known.Load().leader
	if to.ID == n.id {
		to = Member{}
	}
	return &wire.Control{Kind: wire.ControlRedirect, Peer: to.Peer, Addrs: to.Addrs}
}

// refuseJoin returns the answer for a peer that isn't admitted. A peer that was admitted and removed without learning
// of either gets Gone, and retries with a new id. Like answerJoin, it runs in the loop.
func (n *Node) refuseJoin(id uint64, reason string) *wire.Control {
	if n.core.Removed(id) {
		return &wire.Control{Kind: wire.ControlGone, Index: n.core.Applied(), Reason: reason}
	}
	return refusal(reason)
}

// answerJoin passes on the log's answer.
func (n *Node) answerJoin(id uint64, answer *wire.Control) {
	if c := n.joins[id]; c != nil {
		c <- answer // buffered, so this never blocks
		delete(n.joins, id)
	}
}

// readMember passes a member's messages to the loop until the stream ends. Removing the member resets the stream. So
// does a recovery, because members that still follow the old log must be ignored.
func (n *Node) readMember(hello *wire.Control, conn net.Conn) error {
	if !n.track(hello.From, conn) {
		return nil
	}
	defer n.untrack(hello.From, conn)
	if err := conn.SetDeadline(time.Time{}); err != nil {
		return err
	}
	r := bufio.NewReader(countingReader{conn, n})
	for {
		if err := conn.SetReadDeadline(time.Now().Add(idleTimeout)); err != nil {
			return err
		}
		m, err := wire.ReadControl(r, wire.MaxControl)
		if err != nil {
			return err
		}
		if m.Kind < wire.ControlRaft {
			return fmt.Errorf("message of kind %d on a member's stream", m.Kind)
		}
		m.From, m.To, m.Generation = hello.From, n.id, hello.Generation
		select {
		case n.inbox <- m:
		case <-n.ctx.Done():
			return nil
		}
	}
}

// countingReader counts bytes of control streams.
type countingReader struct {
	net.Conn
	n *Node
}

func (r countingReader) Read(p []byte) (int, error) {
	k, err := r.Conn.Read(p)
	r.n.received.Add(int64(k))
	return k, err
}
