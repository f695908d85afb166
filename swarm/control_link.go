package swarm

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"shoal/swarm/wire"
)

const (
	controlDial      = 5 * time.Second // dial timeout, including attempts through other members
	controlTimeout   = 5 * time.Second // write timeout
	redialFirst      = 100 * time.Millisecond
	redialLast       = time.Second
	lingerRemoved    = 2 * time.Second
	maxQueueBytes    = 16 << 20
	maxQueueMessages = 4096
	maxBatch         = 16 << 10 // bytes of messages batched into one write, to wake the receiver less often
)

// controlLink sends control messages to one other member, and reopens its stream when it breaks. Messages that can't be
// sent are dropped, since the core resends those that matter. The loop only queues messages and never blocks.
type controlLink struct {
	n    *Node
	to   Member
	done chan struct{} // closed when the sender has ended

	mu      sync.Mutex
	conn    net.Conn // nil while there is none
	queue   [][]byte // encoded
	bytes   int
	since   time.Time     // when conn was opened, or its path was last checked
	seeking bool          // its path is being checked
	moved   bool          // conn ends because its path is being replaced
	ending  bool          // send what is queued, then end
	linger  time.Duration // how long the stream stays open after that, since closing it may discard sent data
	wake    chan struct{} // signals that the queue or the ending flag has changed
}

func (n *Node) newControlLink(to Member) *controlLink {
	l := &controlLink{n: n, to: to, done: make(chan struct{}), wake: make(chan struct{}, 1)}
	n.tasks.Go(func() {
		defer close(l.done)
		l.run()
	})
	return l
}

// push queues a message. It returns false if the message was dropped.
func (l *controlLink) push(m *wire.Control) bool {
	b, err := wire.AppendControl(nil, m)
	if err != nil {
		l.n.cfg.Log.Error("control message was not sent", "peer", l.to.Peer, "kind", m.Kind, "err", err)
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ending || len(l.queue) >= maxQueueMessages || l.bytes+len(b) > maxQueueBytes {
		return false
	}
	l.queue = append(l.queue, b)
	l.bytes += len(b)
	l.signal()
	return true
}

func (l *controlLink) signal() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// finish tells the sender to stop once the queue is empty.
func (l *controlLink) finish(linger time.Duration) {
	l.mu.Lock()
	l.ending, l.linger = true, linger
	l.signal()
	l.mu.Unlock()
}

// take empties the queue, and reports whether the sender should stop after sending it.
func (l *controlLink) take() (queue [][]byte, ending bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	queue, l.queue, l.bytes = l.queue, nil, 0
	return queue, l.ending
}

func (l *controlLink) isEnding() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ending
}

// run keeps a stream open until the node closes or finish is called. After a reset it redials at once, because a
// refused redial is how a killed process is detected. The core decides what follows: see swarm/member/liveness.go.
func (l *controlLink) run() {
	pause, known, moved := redialFirst, false, false
	for {
		var opened time.Time
		err := l.session(func() {
			opened, known, pause = time.Now(), true, redialFirst
			// The member has answered on the new path, so the silence was the old path's. That must not count against it
			// when it drops this path too, as it does if it notices the same silence a moment later.
			if moved {
				l.n.call(func() { l.n.core.Alive(l.to.ID) })
			}
		})
		if err == nil || l.n.ctx.Err() != nil {
			return
		}
		l.n.cfg.Log.Debug("control stream ended", "peer", l.to.Peer, "err", err)
		if _, ending := l.take(); ending { // drop the queued messages
			return
		}
		moved = l.wasMoved()
		l.n.call(func() {
			l.n.core.Unreachable(l.to.ID)
			if !opened.IsZero() && !moved {
				l.n.core.LinkDown(l.to.ID)
			}
			if known && errors.Is(err, ErrRefused) {
				l.n.core.LinkDead(l.to.ID)
			}
		})
		if !opened.IsZero() && time.Since(opened) > redialFirst {
			continue
		}
		timer := time.NewTimer(pause)
		select {
		case <-timer.C:
		case <-l.n.ctx.Done():
		}
		timer.Stop()
		pause = min(2*pause, redialLast)
		if l.isEnding() {
			return
		}
	}
}

// session opens a stream and sends on it until it breaks. It returns nil when the sender should stop.
func (l *controlLink) session(begun func()) error {
	conn, err := l.dial()
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(l.n.ctx, func() { conn.Close() })()
	begun()
	l.attach(conn)
	defer l.attach(nil)
	l.n.call(func() { l.n.core.LinkUp(l.to.ID) })

	broken := make(chan struct{}) // the other side never writes, so a read returns only when the stream ends
	l.n.tasks.Go(func() {
		defer close(broken)
		io.CopyN(io.Discard, conn, 1)
		conn.Close()
	})
	for {
		queue, ending := l.take()
		for len(queue) > 0 {
			b := queue[0]
			for queue = queue[1:]; len(queue) > 0 && len(b)+len(queue[0]) <= maxBatch; queue = queue[1:] {
				b = append(b, queue[0]...)
			}
			if err := l.n.write(conn, b); err != nil {
				return err
			}
		}
		if ending {
			l.awaitClose(broken)
			return nil
		}
		select {
		case <-l.wake:
		case <-broken:
			return errors.New("reset by the other side")
		case <-l.n.ctx.Done():
			return nil
		}
	}
}

// attach makes conn, which may be nil, the current stream.
func (l *controlLink) attach(conn net.Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if old, ok := l.conn.(movable); ok && old.Moved() {
		l.moved = true
	}
	l.conn, l.since = conn, time.Now()
}

// awaitClose waits up to l.linger for the other side to close the stream.
func (l *controlLink) awaitClose(broken chan struct{}) {
	l.mu.Lock()
	linger := l.linger
	l.mu.Unlock()
	if linger == 0 { // in tests with virtual time, timers that are due at once can crash Go's race detector
		return
	}
	timer := time.NewTimer(linger)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-broken:
	case <-l.n.ctx.Done():
	}
}

// dial opens a stream and introduces this member. A rejected stream doesn't mean that the other member is dead: one
// that was just admitted has no handler yet.
func (l *controlLink) dial() (net.Conn, error) {
	ctx, cancel := context.WithTimeout(l.n.ctx, l.n.patience.Limit(controlDial))
	defer cancel()
	begin := time.Now()
	conn, err := l.n.cfg.Transport.Open(ctx, l.to.Peer, l.to.Addrs, wire.ControlProtocol)
	if err != nil {
		return nil, err
	}
	if conn, err = l.greet(l.n.ctx, conn); err == nil {
		l.n.patience.Answered(time.Since(begin))
	}
	return conn, err
}

// greet sends a Hello on conn. It closes conn if the handshake fails or ctx ends first.
func (l *controlLink) greet(ctx context.Context, conn net.Conn) (net.Conn, error) {
	stop := context.AfterFunc(ctx, func() { conn.Close() })
	hello := l.n.toMember(wire.ControlHello, l.to.ID)
	answer, err := ask(conn, hello)
	if err == nil && answer.Kind != wire.ControlAccept {
		l.refused(hello, answer)
		err = fmt.Errorf("refused: %s", answer.Reason)
	}
	if !stop() && err == nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

// refused handles a rejected Hello.
func (l *controlLink) refused(hello, answer *wire.Control) {
	switch {
	case answer.Kind == wire.ControlGone:
		answer.From, answer.To = l.to.ID, l.n.id
		l.n.call(func() { l.n.core.Step(answer) })
	case answer.Kind == wire.ControlRefused && answer.From == l.to.ID && answer.Generation < hello.Generation:
		l.n.offer(l.to)
	}
}

// toMember returns the first message for a stream to another member.
func (n *Node) toMember(kind wire.ControlKind, id uint64) *wire.Control {
	now := n.known.Load()
	return &wire.Control{Kind: kind, Version: wire.ControlVersion, Run: n.cfg.RunID, From: n.id, To: id,
		Index: now.applied, Generation: now.generation}
}

// write sends an encoded message.
func (n *Node) write(conn net.Conn, b []byte) error {
	if err := conn.SetWriteDeadline(time.Now().Add(n.patience.Limit(controlTimeout))); err != nil {
		return err
	}
	sent, err := conn.Write(b)
	n.sent.Add(int64(sent))
	return err
}

// addLinks creates links to new members. It runs in the loop.
func (n *Node) addLinks() {
	for id, m := range n.known.Load().members {
		if id != n.id && n.links[id] == nil {
			n.links[id] = n.newControlLink(m)
			n.exchange.add(exchangeMember{m.ID, m.Peer, m.Addrs})
		}
	}
}

// removeLinks closes the links and streams of former members. It runs in the loop.
func (n *Node) removeLinks() {
	members := n.known.Load().members
	for id, l := range n.links {
		if _, ok := members[id]; ok {
			continue
		}
		l.finish(lingerRemoved) // leave time to deliver the Gone message
		delete(n.links, id)
		n.exchange.remove(id)
		n.resetIncoming(id)
	}
}

// resetIncoming resets the streams tracked for a member, without blocking.
func (n *Node) resetIncoming(id uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for conn := range n.conns[id] {
		n.tasks.Go(func() { conn.Close() })
	}
}

// resetStreams resets all streams, so that they are reopened under a new generation of the log. It runs in the loop.
func (n *Node) resetStreams(generation uint64) {
	n.exchange.setGeneration(generation)
	for id, l := range n.links {
		n.resetIncoming(id)
		l.mu.Lock()
		if conn := l.conn; conn != nil {
			n.tasks.Go(func() { conn.Close() })
		}
		l.mu.Unlock()
	}
}

// finishLinks tells all senders to stop. It runs in the loop; awaitLinks then waits for them briefly, outside it.
func (n *Node) finishLinks() {
	for _, l := range n.links {
		l.finish(0)
	}
}

func (n *Node) awaitLinks() {
	timer := time.NewTimer(flushWait)
	defer timer.Stop()
	var links []*controlLink
	n.call(func() {
		for _, l := range n.links {
			links = append(links, l)
		}
	})
	for _, l := range links {
		select {
		case <-l.done:
		case <-timer.C:
			return
		}
	}
}
