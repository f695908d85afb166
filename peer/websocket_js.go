package peer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"syscall/js"
	"time"

	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/transport"
	ma "github.com/multiformats/go-multiaddr"
	manet "github.com/multiformats/go-multiaddr/net"
)

const (
	wsMessage = 64 << 10 // bytes that are sent at a time

	// wsAhead limits the bytes in the browser's send buffer. More would delay heartbeats; fewer would leave the network
	// idle between polls.
	wsAhead = 1 << 20
	wsPoll  = 2 * time.Millisecond // a WebSocket doesn't signal when its buffer has room, so we poll

	// wsUnread limits the bytes received but not yet read, because a WebSocket has no backpressure. The muxer reads at
	// once and has its own flow control, so only a misbehaving peer reaches this limit.
	wsUnread = 64 << 20

	wsNormal = 1000 // the WebSocket status code for a normal close
)

// webSocket is libp2p's WebSocket transport over the browser's WebSockets. It can't listen.
//
// Node's WebSocket masks every byte in JavaScript, which takes a tenth of a busy peer's time. So a script may set
// globalThis.shoalSocket to a class that has the same interface over plain TCP. This transport then dials that too.
type webSocket struct {
	upgrader  transport.Upgrader
	resources network.ResourceManager
}

var (
	_ transport.Transport    = (*webSocket)(nil)
	_ transport.SkipResolver = (*webSocket)(nil)
)

// CanDial follows the browser's rule that an https page may use ws:// only for loopback addresses.
func (t *webSocket) CanDial(a ma.Multiaddr) bool {
	if kindOf(a) != kindWS {
		return kindOf(a) == kindTCP && tcpSocket().Truthy()
	}
	url, err := wsURL(a)
	return err == nil && (strings.HasPrefix(url, "wss:") || !securePage() || manet.IsIPLoopback(a))
}

func tcpSocket() js.Value { return js.Global().Get("shoalSocket") }

func (t *webSocket) Protocols() []int { return []int{ma.P_WS, ma.P_WSS} }
func (t *webSocket) Proxy() bool      { return false }

// SkipResolve returns true: the browser resolves names, and must see them for TLS.
func (t *webSocket) SkipResolve(context.Context, ma.Multiaddr) bool { return true }

func (t *webSocket) Listen(a ma.Multiaddr) (transport.Listener, error) {
	return nil, fmt.Errorf("listen on %s: a browser can't: %w", a, errors.ErrUnsupported)
}

func (t *webSocket) Dial(ctx context.Context, a ma.Multiaddr, id peer.ID) (transport.CapableConn, error) {
	scope, err := t.resources.OpenConnection(network.DirOutbound, false, a)
	if err != nil {
		return nil, err
	}
	c, err := dialWebSocket(ctx, a)
	if err != nil {
		scope.Done()
		return nil, err
	}
	return t.upgrader.Upgrade(ctx, t, c, network.DirOutbound, id, scope) // on failure, this closes c and scope
}

// securePage reports whether this worker's page was loaded over https.
func securePage() bool {
	location := js.Global().Get("location")
	return location.Truthy() && strings.HasPrefix(location.Get("origin").String(), "https:")
}

// wsURL returns the URL for a WebSocket address.
func wsURL(a ma.Multiaddr) (string, error) {
	host, port, scheme := a[0].Value(), "", "ws"
	for _, c := range a[1:] {
		switch c.Protocol().Code {
		case ma.P_TCP:
			port = c.Value()
		case ma.P_TLS, ma.P_WSS:
			scheme = "wss"
		case ma.P_SNI:
			host = c.Value()
		}
	}
	switch a[0].Protocol().Code {
	case ma.P_IP4, ma.P_IP6, ma.P_DNS, ma.P_DNS4, ma.P_DNS6:
		return scheme + "://" + net.JoinHostPort(host, port) + "/", nil
	}
	return "", fmt.Errorf("no WebSocket to %s", a)
}

// wsConn presents a WebSocket's messages as a byte stream, for libp2p's upgrader.
type wsConn struct {
	addr      ma.Multiaddr
	ws        js.Value
	listeners []int // callback numbers in calls

	reading sync.Mutex
	deadlines
	writing sync.Mutex
	out     js.Value // Uint8Array of wsMessage bytes; under writing

	mu      sync.Mutex
	unread  []js.Value    // Uint8Arrays; the first may be partly read
	taken   int           // bytes already read from unread[0]
	bytes   int           // total unread bytes
	arrived chan struct{} // signals new data
	opened  chan struct{}
	ended   chan struct{}
	why     error // valid once ended is closed; io.EOF if the other end has closed
}

var _ manet.Conn = (*wsConn)(nil)

func dialWebSocket(ctx context.Context, a ma.Multiaddr) (*wsConn, error) {
	if err := ctx.Err(); err != nil {
		return nil, context.Cause(ctx)
	}
	url, err := wsURL(a)
	if err != nil {
		return nil, err
	}
	c := &wsConn{addr: a, out: uint8Array().New(wsMessage),
		arrived: make(chan struct{}, 1), opened: make(chan struct{}), ended: make(chan struct{})}
	class := js.Global().Get("WebSocket")
	if kindOf(a) == kindTCP {
		class = tcpSocket()
	}
	if err := try(func() { c.ws = class.New(url) }); err != nil {
		return nil, err
	}
	c.ws.Set("binaryType", "arraybuffer")
	c.on("open", func(js.Value) { close(c.opened) })
	c.on("message", c.receive)
	c.on("error", func(js.Value) {}) // the event has no details, and "close" follows
	c.on("close", func(event js.Value) {
		switch code := event.Get("code").Int(); {
		case !isClosed(c.opened):
			c.end(errors.New("the browser can't connect")) // browsers deliberately hide the reason
		case code == wsNormal:
			c.end(io.EOF)
		default:
			c.end(fmt.Errorf("the connection has ended (WebSocket code %d)", code))
		}
	})
	select {
	case <-c.opened:
		return c, nil
	case <-c.ended:
		return nil, c.why
	case <-ctx.Done():
		c.Close()
		return nil, context.Cause(ctx)
	}
}

// on registers f for an event until the connection ends. f must not block.
func (c *wsConn) on(event string, f func(js.Value)) {
	n := calls.add(f)
	c.listeners = append(c.listeners, n)
	c.ws.Set("on"+event, function(n))
}

func (c *wsConn) receive(event js.Value) {
	data := event.Get("data")
	if data.Type() != js.TypeObject {
		c.fail(errors.New("the other end sent a text message, so it is not a libp2p peer"))
		return
	}
	message := uint8Array().New(data)
	n := message.Get("length").Int()
	if n == 0 {
		return
	}
	c.mu.Lock()
	c.unread = append(c.unread, message)
	c.bytes += n
	tooMuch := c.bytes > wsUnread
	c.mu.Unlock()
	if tooMuch {
		c.fail(fmt.Errorf("the other end has sent over %d unrequested bytes", wsUnread))
		return
	}
	notify(c.arrived)
}

// end marks the connection as ended. Data already received can still be read.
func (c *wsConn) end(why error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if isClosed(c.ended) {
		return
	}
	c.why = why
	close(c.ended)
	calls.remove(c.listeners...)
	for _, event := range []string{"open", "message", "error", "close"} {
		c.ws.Set("on"+event, js.Null())
	}
}

// fail closes the connection and discards unread data.
func (c *wsConn) fail(why error) {
	c.end(why)
	c.mu.Lock()
	c.unread, c.bytes = nil, 0
	c.mu.Unlock()
	try(func() { c.ws.Call("close", wsNormal) })
}

// Close closes the connection without blocking. Data already written is still sent.
func (c *wsConn) Close() error {
	c.fail(net.ErrClosed)
	c.deadlines.stop()
	return nil
}

func (c *wsConn) Read(p []byte) (int, error) {
	c.reading.Lock()
	defer c.reading.Unlock()
	if len(p) == 0 {
		return 0, nil
	}
	for {
		if isClosed(c.readDeadline.done()) {
			return 0, os.ErrDeadlineExceeded
		}
		if n := c.take(p); n > 0 {
			return n, nil
		}
		select {
		case <-c.arrived:
		case <-c.readDeadline.done():
		case <-c.ended:
			if n := c.take(p); n > 0 {
				return n, nil
			}
			return 0, c.why
		}
	}
}

// take moves as much unread data into p as fits.
func (c *wsConn) take(p []byte) (n int) {
	defer func() { bytesReceived.Add(int64(n)) }()
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.unread) > 0 && n < len(p) {
		first := c.unread[0]
		if c.taken > 0 {
			first = first.Call("subarray", c.taken)
		}
		copied := js.CopyBytesToGo(p[n:], first)
		n += copied
		c.taken += copied
		if c.taken == c.unread[0].Get("length").Int() {
			c.unread[0] = js.Value{}
			c.unread, c.taken = c.unread[1:], 0
		}
	}
	c.bytes -= n
	return n
}

func (c *wsConn) Write(p []byte) (n int, err error) {
	c.writing.Lock()
	defer c.writing.Unlock()
	for n < len(p) {
		if err := c.waitForRoom(); err != nil {
			return n, err
		}
		sent := js.CopyBytesToJS(c.out, p[n:min(len(p), n+wsMessage)])
		if err := try(func() { c.ws.Call("send", c.out.Call("subarray", 0, sent)) }); err != nil {
			return n, err
		}
		n += sent
		bytesSent.Add(int64(sent))
	}
	return n, nil
}

// waitForRoom waits until the browser's send buffer is below wsAhead.
func (c *wsConn) waitForRoom() error {
	for {
		switch {
		case isClosed(c.ended):
			if c.why == io.EOF {
				return errors.New("the other end has closed the connection")
			}
			return c.why
		case isClosed(c.writeDeadline.done()):
			return os.ErrDeadlineExceeded
		case c.ws.Get("bufferedAmount").Int() < wsAhead:
			return nil
		}
		t := time.NewTimer(wsPoll)
		select {
		case <-t.C:
		case <-c.writeDeadline.done():
		case <-c.ended:
		}
		t.Stop()
	}
}

// anyWS stands in for the local address, which the browser doesn't reveal.
var anyWS = ma.StringCast("/ip4/0.0.0.0/tcp/0/ws")

func (c *wsConn) LocalMultiaddr() ma.Multiaddr  { return anyWS }
func (c *wsConn) RemoteMultiaddr() ma.Multiaddr { return c.addr }
func (c *wsConn) LocalAddr() net.Addr           { return streamAddr(anyWS.String()) }
func (c *wsConn) RemoteAddr() net.Addr          { return streamAddr(c.addr.String()) }

// notify signals c without blocking. c must have a buffer of one.
func notify(c chan struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
