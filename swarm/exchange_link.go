package swarm

import (
	"context"
	"net"

	"shoal/swarm/codec"
	"shoal/swarm/wire"
)

// link holds the data streams and counters for one other member.
type link struct {
	to    exchangeMember
	ctx   context.Context // ends with the link
	stop  context.CancelFunc
	out   [wire.Classes]*outgoing
	count linkCounters

	// Guarded by the exchange's lock.
	gone    bool
	reading [wire.Classes]*incoming // the current incoming stream of each class
	noticed uint64                  // count.received at the last call of heard
}

// add creates a link to a member unless there is one already. Streams are opened when there is something to send.
func (x *exchange) add(m exchangeMember) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.closed || m.ID == x.cfg.Self || x.links[m.ID] != nil {
		return
	}
	l := &link{to: m}
	l.ctx, l.stop = context.WithCancel(x.ctx)
	speed := &codec.Link{}
	for i := range l.out {
		l.out[i] = x.newOutgoing(l, wire.Params+wire.Class(i), speed)
		x.tasks.Go(l.out[i].run)
	}
	x.links[m.ID] = l
}

// remove closes the link to a member without blocking. Its streams are reset, new ones are refused, and no more of its
// data reaches a sink.
func (x *exchange) remove(id uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	l := x.links[id]
	if l == nil || x.closed {
		return
	}
	delete(x.links, id)
	x.past.add(l.count.read())
	x.closeLater(x.cutOff(l))
}

// cutOff stops a link's goroutines, and returns its streams for the caller to close. The lock is held.
func (x *exchange) cutOff(l *link) (open []net.Conn) {
	l.gone = true
	l.stop()
	l.clear()
	for _, o := range l.out {
		o.wake.Broadcast()
	}
	x.change.Broadcast()
	return l.open()
}

// open lists the streams of a link. The exchange's lock is held.
func (l *link) open() (open []net.Conn) {
	for i := range l.out {
		if c := l.out[i].conn; c != nil {
			open = append(open, c)
		}
		if in := l.reading[i]; in != nil {
			open = append(open, in.conn)
		}
	}
	return open
}

// clear empties the send queues. The exchange's lock is held.
func (l *link) clear() {
	for _, o := range l.out {
		o.queue, o.next = nil, 0
	}
}

// closeLater closes streams in the background. The lock is held.
func (x *exchange) closeLater(open []net.Conn) {
	if len(open) == 0 {
		return
	}
	x.tasks.Go(func() {
		for _, conn := range open {
			conn.Close()
		}
	})
}

// setGeneration sets the log's generation and resets the streams of the previous one. A member that still follows the
// old log may use the same fences for different attempts.
func (x *exchange) setGeneration(g uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	if g == x.generation || x.closed {
		return
	}
	x.generation = g
	for _, l := range x.links {
		for i, o := range l.out {
			o.broken = true
			o.wake.Broadcast()
			if in := l.reading[i]; in != nil {
				in.replaced = true
			}
		}
		x.closeLater(l.open())
	}
	x.change.Broadcast()
}

// speed returns the sum of the links' recent speeds, in bytes per second. Unused links count as 0.
func (x *exchange) speed() (sum float64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for _, l := range x.links {
		sum += l.out[0].speed.Speed()
	}
	return sum
}

// heard lists the members from whom data has arrived since it was last called.
func (x *exchange) heard() (ids []uint64) {
	x.mu.Lock()
	defer x.mu.Unlock()
	for id, l := range x.links {
		if got := l.count.received.Load(); got != l.noticed {
			l.noticed = got
			ids = append(ids, id)
		}
	}
	return ids
}
