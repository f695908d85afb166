package peer

import (
	"bufio"
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/protocol"
	"github.com/libp2p/go-libp2p/core/sec"
	"github.com/libp2p/go-libp2p/p2p/net/upgrader"
	libp2ptls "github.com/libp2p/go-libp2p/p2p/security/tls"
)

// [Note: coalesced records]
//
// crypto/tls makes one system call per 16 KiB record in each direction, which is much of the CPU cost of a fast link.
// So a batchConn sits between TLS and the socket. It collects the records of one Write and sends them in one call, and
// it reads several records at a time. The bytes on the wire are the same, so the other side need not know. In
// BenchmarkStream this saves a seventh of the CPU time per byte.

const recordBuffer = 128 << 10 // bytes read at a time: 8 records

// coalescingTLS is libp2p's TLS transport on batched connections.
type coalescingTLS struct{ *libp2ptls.Transport }

var _ sec.SecureTransport = coalescingTLS{}

func newCoalescingTLS(id protocol.ID, key crypto.PrivKey, muxers []upgrader.StreamMuxer) (coalescingTLS, error) {
	t, err := libp2ptls.New(id, key, muxers)
	return coalescingTLS{t}, err
}

func (t coalescingTLS) SecureInbound(ctx context.Context, c net.Conn, p peer.ID) (sec.SecureConn, error) {
	b := newBatchConn(c)
	return b.secured(t.Transport.SecureInbound(ctx, b, p))
}

func (t coalescingTLS) SecureOutbound(ctx context.Context, c net.Conn, p peer.ID) (sec.SecureConn, error) {
	b := newBatchConn(c)
	return b.secured(t.Transport.SecureOutbound(ctx, b, p))
}

// batchConn is the connection that TLS uses in place of the socket.
type batchConn struct {
	net.Conn
	r *bufio.Reader

	handshaking bool          // needs no lock: only one goroutine uses the connection during the handshake
	asked       time.Time     // when the handshake wrote a message that is still unanswered
	roundTrip   time.Duration // the fastest answer during the handshake; 0 if there was none

	mu       sync.Mutex // held while writing to the socket, so that records keep their order
	batching bool       // under mu
	batch    []byte     // under mu

	rate  float64   // delivery rate in bytes per second, 0 if unknown; under mu
	rated time.Time // when rate was last read; under mu

	bytes, busy atomic.Int64 // bytes written to the socket, and the nanoseconds needed to deliver them
}

func newBatchConn(c net.Conn) *batchConn {
	_ = shortQueue(c) // a failure only adds latency
	return &batchConn{Conn: c, r: bufio.NewReaderSize(c, recordBuffer), handshaking: true}
}

func (b *batchConn) secured(c sec.SecureConn, err error) (sec.SecureConn, error) {
	b.handshaking = false
	if err != nil {
		return nil, err
	}
	return &batchedSecureConn{SecureConn: c, raw: b}, nil
}

func (b *batchConn) Read(p []byte) (int, error) {
	n, err := b.r.Read(p)
	if b.handshaking && !b.asked.IsZero() {
		if took := time.Since(b.asked); b.roundTrip == 0 || took < b.roundTrip {
			b.roundTrip = took
		}
		b.asked = time.Time{}
	}
	return n, err
}

func (b *batchConn) Write(p []byte) (int, error) {
	if b.handshaking {
		b.asked = time.Now()
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.batching {
		b.batch = append(b.batch, p...)
		return len(p), nil
	}
	return b.send(p)
}

// send writes to the socket. mu is held.
func (b *batchConn) send(p []byte) (int, error) {
	start := time.Now()
	if start.Sub(b.rated) > rateEvery && b.bytes.Load() > rateFrom {
		b.rate, b.rated = deliveryRate(b.Conn), start
	}
	n, err := b.Conn.Write(p)
	took := time.Since(start) // close to zero if everything fits in the socket's buffer
	if b.rate > 0 {
		took = max(took, time.Duration(float64(n)/b.rate*float64(time.Second)))
	}
	b.bytes.Add(int64(n))
	b.busy.Add(int64(took))
	return n, err
}

const (
	// rateEvery is the minimum time between two reads of a socket's delivery rate.
	rateEvery = 10 * time.Millisecond
	// rateFrom is how many bytes must be sent before the rate is meaningful. Small messages don't fill the link.
	rateFrom = 1 << 20
)

func (b *batchConn) hold() {
	b.mu.Lock()
	b.batching = true
	b.mu.Unlock()
}

func (b *batchConn) flush() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.batching = false
	if len(b.batch) == 0 {
		return nil
	}
	_, err := b.send(b.batch)
	b.batch = b.batch[:0]
	return err
}

// batchedSecureConn is the secure connection that the muxer sees.
type batchedSecureConn struct {
	sec.SecureConn
	raw *batchConn

	mu      sync.Mutex // one Write at a time
	writing atomic.Bool
}

func (c *batchedSecureConn) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.writing.Store(true)
	defer c.writing.Store(false)
	c.raw.hold()
	n, err := c.SecureConn.Write(p)
	if flushErr := c.raw.flush(); err == nil && flushErr != nil {
		return 0, flushErr
	}
	return n, err
}

// Close interrupts a Write in progress. TLS normally does this, but it cannot see a batched write and would block on
// sending its closing alert.
func (c *batchedSecureConn) Close() error {
	if c.writing.Load() {
		c.raw.Conn.Close()
	}
	return c.SecureConn.Close()
}
