package peer

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
)

// [Note: closing a stream]
//
// libp2p has two ways to end a stream. Resetting it discards data that the other end has not read yet. Closing it lets
// the other end keep writing forever. We want neither: the remote reader should get all the data and then EOF, and the
// remote writer should fail.
//
// So Close returns at once and hands the stream to the Host. The Host sends EOF and discards incoming data until the
// other end closes too. If that takes longer than closeLinger, it resets the stream. Host.Close waits for these
// streams. Otherwise a run's last messages would be lost, because libp2p resets a TCP connection when it closes it,
// which drops any data still in the kernel.

// closeLinger is the time allowed, after Close, for the other end to read the remaining data and close its side.
const closeLinger = 2 * time.Second

// streamConn is a libp2p stream as a net.Conn.
type streamConn struct {
	s      network.Stream
	host   *Host
	closed atomic.Bool
	use    sync.RWMutex // read-locked by Read and Write; linger waits for them to return
}

var _ net.Conn = (*streamConn)(nil)

func (c *streamConn) Read(p []byte) (int, error) {
	c.use.RLock()
	defer c.use.RUnlock()
	if c.closed.Load() {
		return 0, net.ErrClosed
	}
	n, err := c.s.Read(p)
	if c.host.received != nil {
		c.host.received(n)
	}
	return n, c.explain("read from", err)
}

func (c *streamConn) Write(p []byte) (int, error) {
	c.use.RLock()
	defer c.use.RUnlock()
	if c.closed.Load() {
		return 0, net.ErrClosed
	}
	n, err := c.s.Write(p)
	return n, c.explain("write to", err)
}

// Close ends both directions at once; see [Note: closing a stream]. It never blocks.
func (c *streamConn) Close() error {
	if c.closed.Swap(true) {
		return net.ErrClosed
	}
	c.s.SetDeadline(time.Unix(1, 0)) // unblocks Read and Write
	c.host.linger(c)
	return nil
}

// CloseWrite sends EOF to the other end. The stream can still be read.
func (c *streamConn) CloseWrite() error {
	if c.closed.Load() {
		return net.ErrClosed
	}
	return c.explain("write to", c.s.CloseWrite())
}

func (c *streamConn) SetDeadline(t time.Time) error      { return c.set(c.s.SetDeadline, t) }
func (c *streamConn) SetReadDeadline(t time.Time) error  { return c.set(c.s.SetReadDeadline, t) }
func (c *streamConn) SetWriteDeadline(t time.Time) error { return c.set(c.s.SetWriteDeadline, t) }

func (c *streamConn) set(f func(time.Time) error, t time.Time) error {
	if c.closed.Load() {
		return net.ErrClosed
	}
	return f(t)
}

func (c *streamConn) LocalAddr() net.Addr {
	return streamAddr(c.s.Conn().LocalMultiaddr().String() + "/p2p/" + c.s.Conn().LocalPeer().String())
}

func (c *streamConn) RemoteAddr() net.Addr {
	return streamAddr(c.s.Conn().RemoteMultiaddr().String() + "/p2p/" + c.s.Conn().RemotePeer().String())
}

// Carried returns the bytes that the underlying connection has written to its socket, for all its streams, and an
// estimate of the time needed to deliver them. Timing a Write would not show this, because it returns as soon as the
// muxer has room. Both results are 0 without a TCP socket, as in browsers and over QUIC.
func (c *streamConn) Carried() (bytes int64, busy time.Duration) {
	var raw *batchConn
	if !c.s.Conn().As(&raw) {
		return 0, 0
	}
	return raw.bytes.Load(), time.Duration(raw.busy.Load())
}

// Moved reports whether the stream's connection has been replaced by another one to the same peer. If so, the
// stream's end says nothing about the peer's health.
func (c *streamConn) Moved() bool {
	conn := c.s.Conn()
	best := c.host.best(conn.RemotePeer())
	return best != nil && best != conn
}

// explain converts libp2p's errors to the ones that users of a net.Conn expect.
func (c *streamConn) explain(what string, err error) error {
	if err == nil || err == io.EOF {
		return err
	}
	if c.closed.Load() {
		return net.ErrClosed
	}
	var timeout net.Error
	if errors.As(err, &timeout) && timeout.Timeout() {
		return os.ErrDeadlineExceeded
	}
	return fmt.Errorf("%s peer %s: %w", what, short(c.s.Conn().RemotePeer()), singleLine{err})
}

// streamAddr is a multiaddr with the peer id at its end.
type streamAddr string

func (streamAddr) Network() string  { return "libp2p" }
func (a streamAddr) String() string { return string(a) }

// linger takes over a stream that its user has closed.
func (h *Host) linger(c *streamConn) {
	if !h.begin(&h.lingering) {
		c.s.Reset()
		return
	}
	go func() {
		defer h.lingering.Done()
		c.use.Lock()
		defer c.use.Unlock()
		c.s.SetDeadline(time.Now().Add(closeLinger))
		c.s.CloseWrite()
		if _, err := io.Copy(io.Discard, c.s); err == nil {
			c.s.Close() // the other end is done too
		} else {
			c.s.Reset()
		}
	}()
}
