package peer

import (
	"io"
	"net"
	"sync"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/p2p/muxer/yamux"
	goyamux "github.com/libp2p/go-yamux/v5"
)

const (
	// muxMessage is the maximum frame size. yamux queues up to 64 frames per connection, which take memory and delay
	// heartbeats. With coalesced records (coalesce.go), larger frames are no faster.
	muxMessage = 64 << 10

	initialWindow = 1 << 20  // unread bytes that a stream may send; applies from the first window update
	maxWindow     = 32 << 20 // bytes: 1 Gbit/s at 100 ms
	fastPath      = 1e9 / 8  // assumed bandwidth of a path, in bytes per second

	muxBacklog = 64 // streams that wait to be accepted
)

// newMuxer returns yamux, tuned for a few high-volume streams.
func newMuxer() *yamux.Transport {
	c := goyamux.DefaultConfig()
	c.LogOutput = io.Discard
	c.ReadBufSize = 0 // the security layer below buffers
	c.MaxMessageSize = muxMessage
	c.InitialStreamWindowSize = initialWindow
	c.MaxStreamWindowSize = maxWindow
	c.AcceptBacklog = muxBacklog
	c.MaxIncomingStreams = streamsPerPeer
	return (*yamux.Transport)(c)
}

// [Note: windows]
//
// yamux grants more credit when half a window has been read. So a stream never stalls if half a window takes somewhat
// longer than a round trip to arrive. yamux can grow a window, but v5.1.0 then fails to grant credit for the bytes
// already read. A stream whose window has grown from 1 to 32 MiB sends 16 MiB and then waits for a round trip, so it
// uses only 60% of a 1 Gbit/s path with 100 ms latency. We therefore fix the window size when a connection starts,
// based on the handshake's round-trip time. If that is unknown, yamux grows the windows as usual.

// pathMuxer is newMuxer with windows sized for each connection's round-trip time.
type pathMuxer struct {
	named *sync.Map // see daemon.named
}

var _ network.Multiplexer = pathMuxer{}

func (p pathMuxer) NewConn(c net.Conn, server bool, scope network.PeerScope) (network.MuxedConn, error) {
	m := newMuxer()
	b, ok := c.(*batchedSecureConn)
	if !ok {
		return m.NewConn(c, server, scope)
	}
	if b.raw.roundTrip > 0 {
		m.InitialStreamWindowSize = windowFor(b.raw.roundTrip)
		m.MaxStreamWindowSize = m.InitialStreamWindowSize
		if _, named := p.named.Load(b.RemotePeer()); !named { // a meeting point opens a stream for each circuit
			m.MaxIncomingStreams = streamsWith(m.InitialStreamWindowSize)
		}
	}
	conn, err := m.NewConn(c, server, scope)
	if err != nil {
		return nil, err
	}
	return &pathConn{conn, b.raw}, nil
}

// pathConn is a connection that knows its socket.
type pathConn struct {
	network.MuxedConn
	raw *batchConn
}

func (c *pathConn) As(target any) bool {
	if raw, ok := target.(**batchConn); ok {
		*raw = c.raw
		return true
	}
	return c.MuxedConn.As(target)
}

// windowFor returns the window size in bytes for a round-trip time. See [Note: windows].
func windowFor(roundTrip time.Duration) uint32 {
	const spare = 1.3 // headroom for slow readers
	return uint32(max(initialWindow, min(maxWindow, 2*spare*fastPath*roundTrip.Seconds())))
}

// streamsWith returns the limit on a connection's incoming streams, given their window size in bytes. It bounds how
// much a stranger can make us buffer, but is always more than a member needs.
func streamsWith(window uint32) uint32 {
	const enough = 48 // a circuit to each of 31 other members, and its own streams
	return max(enough, min(streamsPerPeer, 2*memoryPerPeer/window))
}
