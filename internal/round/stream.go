package round

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"sync/atomic"
	"time"

	"github.com/fxamacker/cbor/v2"
	"golang.org/x/time/rate"

	"shoal/internal/frame"
	"shoal/internal/island"
	"shoal/swarm"
)

// Protocol names this package's streams, which carry the frames of package frame.
const Protocol = "/shoal/1/islands"

const (
	heartbeat = 2 * time.Second  // a conversation is never silent for longer
	silence   = 15 * time.Second // after this, a stream counts as broken

	maxHello   = 4 << 10  // also for a worker's activity
	maxMessage = 16 << 20 // from a site
)

// With hundreds of devices, reports and statuses are large and change all the time. They must not fill a home's line.
const (
	smallMessage  = 16 << 10 // bytes that may be sent as often as they change
	talkPerSecond = 64 << 10 // bytes beyond that
)

// budget returns how long to keep quiet after sending this many bytes.
func budget(bytes int) time.Duration { return time.Duration(bytes) * (time.Second / talkPerSecond) }

// Peer is one peer's access to a run on islands.
type Peer struct {
	Rules         *island.Run
	Transport     swarm.Transport
	RunID, Secret string
	Offer         swarm.Offer
	Seeded        bool              // the run's first parameters come from its seed
	Heard         func(peer string) // called whenever bytes arrive
	Log           *slog.Logger

	sent, received atomic.Int64
}

// Traffic returns the bytes on this package's streams so far.
func (p *Peer) Traffic() (sent, received int64) { return p.sent.Load(), p.received.Load() }

// stream carries frames. It may have one reader and one writer at a time.
type stream struct {
	conn  frame.Conn
	own   *Peer
	other string
	stop  func() bool
	limit *rate.Limiter // for the messages of a conversation
}

// newStream returns a stream that is closed when ctx ends.
func (p *Peer) newStream(ctx context.Context, conn net.Conn, other string) *stream {
	s := &stream{own: p, other: other, limit: rate.NewLimiter(rate.Inf, 0),
		stop: context.AfterFunc(ctx, func() { conn.Close() })}
	s.conn = frame.Conn{Conn: conn, Silence: silence, Sent: func(n int) { s.count(&p.sent, n) }, Received: func(n int) {
		s.count(&p.received, n)
		p.Heard(other)
	}}
	return s
}

func (s *stream) close() {
	s.stop()
	s.conn.Close()
}

// open opens a stream and sends the hello. It doesn't wait for the answer; see welcomed.
func (p *Peer) open(ctx context.Context, to swarm.Contact, why purpose) (*stream, error) {
	dialling, cancel := context.WithTimeout(ctx, silence)
	defer cancel()
	conn, err := p.Transport.Open(dialling, to.Peer, to.Addrs, Protocol)
	if err != nil {
		return nil, err
	}
	s := p.newStream(ctx, conn, to.Peer)
	if err := s.send(hello{Purpose: why, Run: p.RunID, Secret: p.Secret, Offer: p.Offer}); err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

// welcomed reads the answer to the hello. A refusal is a *swarm.RefusedError.
func (s *stream) welcomed() error {
	var w welcome
	if err := s.receive(&w, maxHello); err != nil {
		return err
	}
	if w.Refused != "" {
		return &swarm.RefusedError{Reason: w.Refused}
	}
	return nil
}

// ask opens a stream, sends a request unless it is nil, and reads the reply. The caller must close the stream.
func (p *Peer) ask(ctx context.Context, to swarm.Contact, why purpose, request, reply any) (*stream, error) {
	s, err := p.open(ctx, to, why)
	if err != nil {
		return nil, err
	}
	if request != nil {
		err = s.send(request)
	}
	if err == nil {
		err = s.welcomed()
	}
	if err == nil && reply != nil {
		err = s.receive(reply, maxMessage)
	}
	if err != nil {
		s.close()
		return nil, err
	}
	return s, nil
}

func (s *stream) send(message any) error { return s.write(encode(message)) }

func (s *stream) receive(message any, limit int) error {
	b, err := s.read(limit)
	if err != nil {
		return err
	}
	return cbor.Unmarshal(b, message)
}

func (s *stream) write(b []byte) error { return s.conn.Send(b) }

func (s *stream) read(limit int) ([]byte, error) {
	b, err := s.conn.Receive(limit)
	if errors.Is(err, frame.ErrTooLong) {
		err = fmt.Errorf("peer %s: %w", swarm.Short(s.other), err)
	}
	return b, err
}

func (s *stream) count(total *atomic.Int64, n int) {
	if s.other != s.own.Transport.Self() {
		total.Add(int64(n))
	}
}

// linger waits for the other side to close the stream. Closing it here could discard the last frames.
func (s *stream) linger() {
	_ = s.conn.SetReadDeadline(time.Now().Add(4 * silence)) // a slow line may take a while to drain
	_, _ = io.CopyN(io.Discard, s.conn, maxHello)
}

// converse keeps both ends of a stream up to date, until it breaks. It sends the value of say whenever that changes,
// and passes what arrives to hear. Both run under m's lock. An empty frame is a heartbeat.
func converse[Out, In any](ctx context.Context, s *stream, m *monitor, limit int, say func() Out, hear func(In)) error {
	g := newGroup(ctx)
	defer context.AfterFunc(g.ctx, func() { s.conn.Close() })()
	g.start(func(ctx context.Context) error {
		var said []byte
		for {
			var news []byte
			if m.awaitFor(ctx, heartbeat, func() bool { news = encode(say()); return !bytes.Equal(news, said) }) {
				said = news
			} else {
				news = nil
			}
			if err := s.write(news); err != nil || !wait(ctx, budget(len(news)-smallMessage)) {
				return err
			}
		}
	})
	g.start(func(ctx context.Context) error {
		for {
			frame, err := s.read(limit)
			if err = cmp.Or(err, s.limit.Wait(ctx)); err != nil {
				return err
			}
			if len(frame) == 0 {
				continue
			}
			var message In
			if err := cbor.Unmarshal(frame, &message); err != nil {
				return err
			}
			m.update(func() { hear(message) })
		}
	})
	return g.wait()
}
