package swarm

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"shoal/swarm/codec"
	"shoal/swarm/wire"
)

const (
	// sentChunk is the most tensor bytes that a sender puts in a frame. A frame of this size stays in a core's cache
	// while it is copied, summed and encrypted. Receivers accept larger frames, but those cost about 10% more CPU time.
	sentChunk = 256 << 10

	dialTimeout = 10 * time.Second
	minBackoff  = 20 * time.Millisecond // first pause before reopening a stream; it doubles each time
	maxBackoff  = time.Second
	unreachable = 15 * time.Second // the attempt fails if pending data can't reach a member for this long
)

// buffers pools memory for frames and payloads.
var buffers = sync.Pool{New: func() any { return new([]byte) }}

// buffer returns an empty pooled buffer with room for n bytes. Buffers grow on demand, because the parts of small
// models are mostly far smaller than a chunk.
func buffer(n int) *[]byte {
	const least = 4 << 10
	b := buffers.Get().(*[]byte)
	if cap(*b) < n {
		size := least
		for size < n {
			size *= 2
		}
		*b = make([]byte, 0, max(n, min(size, frameSize(wire.MaxChunk))))
	}
	return b
}

// frameSize returns the maximum size of a frame with n tensor bytes.
func frameSize(n int) int { return wire.HeaderSize + codec.MaxPacked(n, sumWidth) }

// outgoing sends one class of data to one member: a queue, a goroutine and, while there is something to send, a stream.
type outgoing struct {
	x      *exchange
	l      *link
	class  wire.Class
	speed  *codec.Link
	choose *codec.Chooser
	wake   sync.Cond // signalled when the guarded fields change or the link closes

	carried int64         // bytes that the connection had sent at the last measurement
	busy    time.Duration // time that it had spent sending by then

	// Guarded by the exchange's lock.
	queue  []*piece // not acknowledged, in the order of posting
	next   int      // queue[:next] are being or have been written to conn
	conn   net.Conn // nil while there is none
	broken bool     // conn can no longer be used
	moved  bool     // something was acknowledged on conn
}

func (x *exchange) newOutgoing(l *link, class wire.Class, speed *codec.Link) *outgoing {
	o := &outgoing{x: x, l: l, class: class, speed: speed, choose: codec.NewChooser(x.cfg.Packing, speed)}
	o.wake.L = &x.mu
	return o
}

// put queues a piece. The lock is held.
func (o *outgoing) put(p *piece) {
	if o.class == wire.Gradients && len(o.queue) == 0 {
		p.attempt.flights[p.rank].since = time.Now()
	}
	o.queue = append(o.queue, p)
	o.wake.Broadcast()
}

// over reports whether the exchange or the link is closed. The lock is held.
func (o *outgoing) over() bool { return o.x.closed || o.l.gone }

// run opens a stream whenever there is something to send, and sends until it breaks. If no data gets through for too
// long, the attempt fails on this member, even if the control stream works.
func (o *outgoing) run() {
	backoff := minBackoff
	var since time.Time // start of the current run of failures
	for {
		idle, ok := o.awaitWork()
		if !ok {
			return
		}
		if idle {
			since = time.Time{}
		}
		moved, err := o.session()
		if o.l.ctx.Err() != nil {
			return
		}
		o.x.cfg.Log.Debug("data stream ended, opening it again", "to", o.l.to.Peer, "class", o.class, "error", err)
		switch {
		case moved:
			backoff, since = minBackoff, time.Time{}
		case since.IsZero():
			since = time.Now()
		case time.Since(since) > o.x.cfg.Patience.Limit(unreachable):
			o.fail(err)
		}
		if !o.pause(backoff) {
			return
		}
		backoff = min(2*backoff, maxBackoff)
	}
}

// fail ends the attempt because the member is unreachable.
func (o *outgoing) fail(err error) {
	o.x.mu.Lock()
	defer o.x.mu.Unlock()
	if a := o.x.now; a != nil && a.rank(o.l) >= 0 {
		o.x.fail(a, fmt.Errorf("no data gets through to %s: %w", a.name(a.rank(o.l)), err))
	}
}

// awaitWork blocks until the queue isn't empty. idle reports whether it had to wait; ok is false if the link is closed.
func (o *outgoing) awaitWork() (idle, ok bool) {
	o.x.mu.Lock()
	defer o.x.mu.Unlock()
	for !o.over() && len(o.queue) == 0 {
		idle = true
		o.wake.Wait()
	}
	return idle, !o.over()
}

func (o *outgoing) pause(d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return true
	case <-o.l.ctx.Done():
		return false
	}
}

// session opens a stream and sends pieces until something breaks. moved reports whether any part arrived.
func (o *outgoing) session() (moved bool, err error) {
	conn, err := o.open()
	if err != nil {
		return false, err
	}
	o.carried, o.busy = 0, 0
	acks := make(chan error, 1)
	go func() { acks <- o.readAcks(conn) }()
	err = o.sendAll(conn)
	conn.Close()
	return o.detach(), errors.Join(err, <-acks)
}

// open dials, says hello and makes the stream the current one.
func (o *outgoing) open() (net.Conn, error) {
	x := o.x
	ctx, cancel := context.WithTimeout(o.l.ctx, x.cfg.Patience.Limit(dialTimeout))
	defer cancel()
	conn, err := x.cfg.Transport.Open(ctx, o.l.to.Peer, o.l.to.Addrs, wire.DataProtocol)
	if err != nil {
		return nil, fmt.Errorf("opening a stream: %w", err)
	}
	generation, ok := o.attach(conn)
	if !ok {
		conn.Close()
		return nil, ErrClosed
	}
	hello, err := wire.AppendHello(nil,
		wire.Hello{Run: x.cfg.Run, From: x.cfg.Self, To: o.l.to.ID, Generation: generation, Class: o.class})
	if err == nil {
		_, err = conn.Write(hello)
	}
	if err != nil {
		conn.Close()
		o.detach()
		return nil, fmt.Errorf("saying hello: %w", err)
	}
	o.l.count.sent.Add(uint64(len(hello)))
	return conn, nil
}

// attach makes conn the current stream, on which nothing has been sent; ok is false once the link has ended.
func (o *outgoing) attach(conn net.Conn) (generation uint64, ok bool) {
	o.x.mu.Lock()
	defer o.x.mu.Unlock()
	if o.over() {
		return 0, false
	}
	o.conn, o.broken, o.moved, o.next = conn, false, false, 0
	for _, p := range o.queue {
		p.written = false
	}
	return o.x.generation, true
}

func (o *outgoing) detach() (moved bool) {
	o.x.mu.Lock()
	defer o.x.mu.Unlock()
	o.conn = nil
	return o.moved
}

// sendAll sends pieces as they are queued, until the stream breaks or the link ends.
func (o *outgoing) sendAll(conn net.Conn) error {
	for {
		p := o.take()
		if p == nil {
			return nil
		}
		if err := o.send(conn, p); err != nil {
			return err
		}
	}
}

// take blocks until there is a piece to send; nil means that there is nothing more to do with this stream.
func (o *outgoing) take() *piece {
	o.x.mu.Lock()
	defer o.x.mu.Unlock()
	for {
		switch {
		case o.over() || o.broken:
			return nil
		case o.next < len(o.queue):
			o.next++
			return o.queue[o.next-1]
		}
		o.wake.Wait()
	}
}

// send writes p chunk by chunk. It stops without an error if the attempt ends.
func (o *outgoing) send(conn net.Conn, p *piece) error {
	buf := buffer(frameSize(min(len(p.data), sentChunk)))
	defer buffers.Put(buf)
	for at := 0; at < len(p.data); at += sentChunk {
		frame, n, err := o.encode(*buf, p, at)
		if frame == nil || err != nil {
			return err
		}
		start := time.Now()
		if _, err := conn.Write(frame); err != nil {
			return fmt.Errorf("writing: %w", err)
		}
		o.measure(conn, len(frame), time.Since(start))
		o.l.count.sent.Add(uint64(len(frame)))
		o.l.count.class[o.class-wire.Params].Add(uint64(len(frame)))
		o.x.count.sent[frame[0]][frame[1]].Add(int64(len(frame))) // the header begins with kind and codec
		o.l.count.payloadSent.Add(n, len(frame)-wire.HeaderSize)
	}
	return nil
}

// carrier is a stream that reports how much its connection has sent, and how long that took. See peer.Host.
type carrier interface {
	Carried() (bytes int64, busy time.Duration)
}

// measure updates the link's speed after a write of n bytes.
func (o *outgoing) measure(conn net.Conn, n int, took time.Duration) {
	if c, ok := conn.(carrier); ok {
		if bytes, busy := c.Carried(); bytes > 0 {
			if o.carried > 0 && bytes > o.carried {
				o.speed.Wrote(int(bytes-o.carried), busy-o.busy)
			}
			o.carried, o.busy = bytes, busy
			return
		}
	}
	if o.class == wire.Gradients { // the receiver reads these at once, so only the link limits the write
		o.speed.Wrote(n, took)
	}
}

// encode builds the frame for p's chunk at the given offset, in buf if it fits. n counts the tensor bytes before
// packing. A nil frame means that the attempt has ended.
func (o *outgoing) encode(buf []byte, p *piece, at int) (frame []byte, n int, err error) {
	if !o.x.enter(p.attempt) {
		return nil, 0, nil
	}
	raw := p.data[at:min(at+sentChunk, len(p.data))]
	h := p.head
	h.Offset, h.Raw = uint64(at), uint32(len(raw))
	frame, h.Codec, err = o.payload(buf[:wire.HeaderSize], p, at, raw)
	if err == nil {
		err = wire.Seal(frame, h)
	}
	o.x.mu.Lock()
	defer o.x.mu.Unlock()
	p.written = err == nil && at+len(raw) == len(p.data)
	o.x.leave(p.attempt)
	if err != nil { // the caller's data can't be encoded, so a retry wouldn't help
		o.x.fail(p.attempt, err)
		return nil, 0, nil
	}
	return frame, int(h.Bytes()), nil
}

// payload appends raw to frame. It narrows the data if possible, and packs it if packing is on and makes it shorter.
func (o *outgoing) payload(frame []byte, p *piece, at int, raw []byte) (_ []byte, c wire.Codec, err error) {
	width := p.width
	if width == 4 {
		buf := buffer(len(raw) / 2)
		defer buffers.Put(buf)
		if half, form := codec.Narrow((*buf)[:0], raw); form != codec.Whole {
			raw, width, c = half, 2, wire.Codec(form)<<1
		}
	}
	if !o.choose.Pack(len(raw), width) {
		return append(frame, raw...), c, nil
	}
	var packed []byte
	var took time.Duration
	if p.packed != nil {
		var chunk packedChunk
		chunk, err = p.packed.get(at/sentChunk, raw, width)
		packed, took = chunk.bytes, chunk.took
		frame = append(frame, packed...)
	} else {
		start := time.Now()
		frame, err = codec.Pack(frame, raw, width)
		packed, took = frame[wire.HeaderSize:], time.Since(start)
	}
	if err != nil {
		return frame, c, err
	}
	o.choose.Packed(len(raw), len(packed), took)
	if len(packed) >= len(raw) {
		return append(frame[:wire.HeaderSize], raw...), c, nil
	}
	return frame, c | wire.CodecPlanes, nil
}

// readAcks reads acknowledgements until the stream ends, then marks the stream as broken.
func (o *outgoing) readAcks(conn net.Conn) error {
	defer func() {
		conn.Close()
		o.x.mu.Lock()
		o.broken = true
		o.wake.Broadcast()
		o.x.mu.Unlock()
	}()
	var h wire.Header
	for {
		var err error
		if h, err = wire.ReadHeader(conn); err != nil {
			return err
		}
		if h.Kind != wire.KindAck {
			return fmt.Errorf("%w: kind %d instead of an acknowledgement", wire.ErrFrame, h.Kind)
		}
		o.l.count.received.Add(wire.HeaderSize)
		o.acknowledge(&h)
	}
}

// acknowledge takes the piece that h names off the queue.
func (o *outgoing) acknowledge(h *wire.Header) {
	o.x.mu.Lock()
	defer o.x.mu.Unlock()
	i := slices.IndexFunc(o.queue, func(p *piece) bool {
		return p.written && p.head.Fence == h.Fence && p.head.Kind == h.Of && p.head.Tag == h.Tag && p.head.Part == h.Part
	})
	if i < 0 {
		return // its attempt has ended
	}
	p := o.queue[i]
	o.queue = slices.Delete(o.queue, i, i+1)
	if f := &p.attempt.flights[p.rank]; o.class == wire.Gradients && len(o.queue) == 0 {
		*f = flight{before: f.total()}
	}
	o.next--
	o.moved = true
	p.sum.settle(p.rank)
	if p.sum.left() == 0 {
		o.x.change.Broadcast()
	}
}
