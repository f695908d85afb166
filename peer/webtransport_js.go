package peer

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"syscall/js"
	"time"

	"github.com/libp2p/go-libp2p/core/crypto"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/transport"
	"github.com/libp2p/go-libp2p/p2p/security/noise"
	"github.com/libp2p/go-libp2p/p2p/security/noise/pb"
	ma "github.com/multiformats/go-multiaddr"
	"github.com/multiformats/go-multihash"
)

const (
	// wtChunk is how many bytes a stream hands to the browser at a time. The browser accepts more once it has sent
	// them.
	wtChunk = 128 << 10

	wtOpenWait    = 5 * time.Millisecond // initial wait before trying again to open a stream
	wtOpenMaxWait = 20 * time.Millisecond
)

// webTransport implements libp2p's WebTransport on top of the browser's API. It can't listen.
//
// The browser checks the certificate against the hashes in the address. A Noise handshake on the session's first stream
// then proves the remote peer's identity, and that the hashes belong to it. After that, the browser's QUIC does all the
// encryption.
type webTransport struct {
	self      peer.ID
	security  *noise.Transport
	resources network.ResourceManager
}

var (
	_ transport.Transport    = (*webTransport)(nil)
	_ transport.SkipResolver = (*webTransport)(nil)
)

// hasWebTransport reports whether WebTransport is available and works. It is only available in secure contexts, and
// only known to work in Chromium. Firefox 153 discards a stream's received data when the other end stops reading, which
// is how many libp2p streams end.
func hasWebTransport() bool {
	return !js.Global().Get("WebTransport").IsUndefined() && strings.Contains(userAgent(), "Chrome/")
}

func userAgent() string {
	if navigator := js.Global().Get("navigator"); navigator.Type() == js.TypeObject {
		return navigator.Get("userAgent").String()
	}
	return ""
}

func (t *webTransport) CanDial(a ma.Multiaddr) bool {
	return kindOf(a) == kindWebTransport && len(certHashes(a)) > 0
}

func (t *webTransport) Protocols() []int { return []int{ma.P_WEBTRANSPORT} }
func (t *webTransport) Proxy() bool      { return false }

// SkipResolve returns true: the browser resolves names.
func (t *webTransport) SkipResolve(context.Context, ma.Multiaddr) bool { return true }

func (t *webTransport) Listen(a ma.Multiaddr) (transport.Listener, error) {
	return nil, fmt.Errorf("listen on %s: a browser can't: %w", a, errors.ErrUnsupported)
}

func (t *webTransport) Dial(ctx context.Context, a ma.Multiaddr, id peer.ID) (transport.CapableConn, error) {
	scope, err := t.resources.OpenConnection(network.DirOutbound, false, a)
	if err != nil {
		return nil, err
	}
	if err := scope.SetPeer(id); err != nil {
		scope.Done()
		return nil, err
	}
	c, err := t.dial(ctx, a, id, scope)
	if err != nil {
		scope.Done()
		return nil, err
	}
	return c, nil
}

func (t *webTransport) dial(ctx context.Context, a ma.Multiaddr, id peer.ID,
	scope network.ConnManagementScope) (*wtConn, error) {
	if err := ctx.Err(); err != nil {
		return nil, context.Cause(ctx)
	}
	used := certHashes(a)
	options, err := wtOptions(used)
	if err != nil {
		return nil, err
	}
	c := &wtConn{transport: t, addr: withoutCertHashes(a), id: id, scope: scope}
	c.ctx, c.cancel = context.WithCancelCause(context.Background())
	url := "https://" + net.JoinHostPort(a[0].Value(), a[1].Value()) + "/.well-known/libp2p-webtransport?type=noise"
	if err := try(func() { c.session = js.Global().Get("WebTransport").New(url, options) }); err != nil {
		return nil, err
	}
	then(c.session.Get("closed"), func(s settled) { // also settles if the session never opens
		if s.err == nil {
			s.err = io.EOF
		}
		c.cancel(s.err)
	})
	if _, err := await(ctx, c.session.Get("ready")); err != nil {
		c.close(0)
		return nil, err
	}
	c.incoming = c.session.Get("incomingBidirectionalStreams").Call("getReader")
	if err := c.handshake(ctx, used); err != nil {
		c.close(0)
		return nil, err
	}
	return c, nil
}

// wtOptions returns session options that accept a server certificate with one of the hashes.
func wtOptions(hashes [][]byte) (js.Value, error) {
	list := js.Global().Get("Array").New()
	for _, h := range hashes {
		decoded, err := multihash.Decode(h)
		if err != nil || decoded.Code != multihash.SHA2_256 {
			return js.Value{}, errors.New("the address has a certificate hash that is not SHA-256")
		}
		value := uint8Array().New(len(decoded.Digest))
		js.CopyBytesToJS(value, decoded.Digest)
		list.Call("push", map[string]any{"algorithm": "sha-256", "value": value})
	}
	options := js.Global().Get("Object").New()
	options.Set("serverCertificateHashes", list)
	return options, nil
}

// handshake verifies the remote peer's identity, and that the certificate hashes used for the dial belong to it.
func (c *wtConn) handshake(ctx context.Context, used [][]byte) error {
	s, err := c.OpenStream(ctx)
	if err != nil {
		return err
	}
	defer s.Close()
	var own remoteHashes
	n, err := c.transport.security.WithSessionOptions(noise.EarlyData(&own, nil))
	if err != nil {
		return err
	}
	secured, err := n.SecureOutbound(ctx, wtNetConn{s.(*wtStream)}, c.id)
	if err != nil {
		return err
	}
	defer secured.Close()
	for _, h := range used {
		if !slices.ContainsFunc(own.list, func(o []byte) bool { return bytes.Equal(o, h) }) {
			return errors.New("the certificate in the address is not one of this peer's")
		}
	}
	c.key = secured.RemotePublicKey()
	return nil
}

// remoteHashes collects the certificate multihashes that the remote peer sends in its handshake.
type remoteHashes struct{ list [][]byte }

func (o *remoteHashes) Send(context.Context, net.Conn, peer.ID) *pb.NoiseExtensions { return nil }

func (o *remoteHashes) Received(_ context.Context, _ net.Conn, said *pb.NoiseExtensions) error {
	o.list = said.GetWebtransportCerthashes()
	return nil
}

// wtConn is a session.
type wtConn struct {
	transport *webTransport
	addr      ma.Multiaddr
	id        peer.ID
	key       crypto.PubKey
	scope     network.ConnManagementScope
	session   js.Value
	incoming  js.Value // reader of streams
	accepting sync.Mutex
	once      sync.Once

	ctx    context.Context // ends with the session; its cause says why
	cancel context.CancelCauseFunc
}

var _ transport.CapableConn = (*wtConn)(nil)

func (c *wtConn) Close() error { return c.CloseWithError(0) }

func (c *wtConn) CloseWithError(code network.ConnErrorCode) error {
	c.close(code)
	c.once.Do(c.scope.Done)
	return nil
}

func (c *wtConn) close(code network.ConnErrorCode) {
	c.cancel(net.ErrClosed)
	try(func() { c.session.Call("close", map[string]any{"closeCode": uint32(code)}) }) // throws if it never opened
}

func (c *wtConn) IsClosed() bool { return c.ctx.Err() != nil }

// failed returns the error for operations on a session that has ended.
func (c *wtConn) failed() error {
	why := context.Cause(c.ctx)
	if why == io.EOF {
		why = errors.New("the other end has closed it")
	}
	return fmt.Errorf("connection has ended: %w", why)
}

// OpenStream opens a stream. It blocks while the remote stream limit is reached.
func (c *wtConn) OpenStream(ctx context.Context) (network.MuxedStream, error) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(c.ctx, func() { cancel(c.failed()) })()
	for wait := wtOpenWait; ctx.Err() == nil; wait = min(2*wait, wtOpenMaxWait) {
		s, err := c.open(ctx)
		if err == nil {
			return s, nil
		}
		pause(ctx, wait) // at the limit, Chromium fails with a generic error instead of waiting
	}
	return nil, context.Cause(ctx)
}

func (c *wtConn) open(ctx context.Context) (*wtStream, error) {
	var promise js.Value
	if err := try(func() { promise = c.session.Call("createBidirectionalStream") }); err != nil {
		return nil, err
	}
	opened := make(chan settled, 1)
	forget := then(promise, func(s settled) { opened <- s })
	select {
	case s := <-opened:
		if s.err != nil {
			return nil, s.err
		}
		return newWTStream(c, s.value), nil
	case <-ctx.Done():
	}
	// The stream may still open. If it does, reset it so that the other end doesn't wait for data.
	go func() {
		defer forget()
		select {
		case s := <-opened:
			if s.err == nil {
				newWTStream(c, s.value).Reset()
			}
		case <-c.ctx.Done():
		}
	}()
	return nil, context.Cause(ctx)
}

func (c *wtConn) AcceptStream() (network.MuxedStream, error) {
	c.accepting.Lock()
	defer c.accepting.Unlock()
	if c.ctx.Err() != nil {
		return nil, c.failed()
	}
	next, err := await(c.ctx, c.incoming.Call("read"))
	switch {
	case c.ctx.Err() != nil:
		return nil, c.failed()
	case err != nil:
		return nil, err
	case next.Get("done").Bool():
		return nil, io.EOF
	}
	return newWTStream(c, next.Get("value")), nil
}

func (c *wtConn) As(any) bool                    { return false }
func (c *wtConn) LocalPeer() peer.ID             { return c.transport.self }
func (c *wtConn) RemotePeer() peer.ID            { return c.id }
func (c *wtConn) RemotePublicKey() crypto.PubKey { return c.key }
func (c *wtConn) LocalMultiaddr() ma.Multiaddr   { return anyWebTransport }
func (c *wtConn) RemoteMultiaddr() ma.Multiaddr  { return c.addr }
func (c *wtConn) Scope() network.ConnScope       { return c.scope }
func (c *wtConn) Transport() transport.Transport { return c.transport }

func (c *wtConn) ConnState() network.ConnectionState {
	return network.ConnectionState{Transport: "webtransport"}
}

// anyWebTransport stands in for the local address, which the browser doesn't reveal.
var anyWebTransport = ma.StringCast("/ip4/0.0.0.0/udp/0/quic-v1/webtransport")

// wtStream is a stream of a session.
type wtStream struct {
	conn           *wtConn
	reader, writer js.Value

	reading sync.Mutex
	chunk   js.Value     // a partly read Uint8Array; under reading
	left    int          // unread bytes in chunk
	next    chan settled // result of the read in progress, or nil
	deadlines
	noRead ending // once ended, holds the error that Read returns

	writing sync.Mutex
	noWrite ending
}

var _ network.MuxedStream = (*wtStream)(nil)

// An ending records that one direction of a stream has ended, and why.
type ending struct {
	mu   sync.Mutex
	done chan struct{}
	why  error // valid once done is closed
}

// end marks the direction as ended and records the reason. It returns false if the direction had already ended.
func (e *ending) end(why error) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	if isClosed(e.done) {
		return false
	}
	e.why = why
	close(e.done)
	return true
}

func newWTStream(c *wtConn, s js.Value) *wtStream {
	out := &wtStream{conn: c, reader: s.Get("readable").Call("getReader"), writer: s.Get("writable").Call("getWriter")}
	out.noRead.done, out.noWrite.done = make(chan struct{}), make(chan struct{})
	then(out.writer.Get("closed"), func(s settled) { // settles no later than the session's end
		if s.err != nil {
			out.noWrite.end(c.streamError(s))
		}
	})
	return out
}

// streamError converts a rejected read or write to a Go error.
func (c *wtConn) streamError(s settled) error {
	if c.ctx.Err() != nil {
		return c.failed()
	}
	reset := &network.StreamError{Remote: true, TransportError: s.err}
	if s.value.Type() != js.TypeObject {
		return reset
	}
	if s.value.Get("source").Equal(js.ValueOf("session")) {
		return fmt.Errorf("connection has ended: %w", s.err)
	}
	if code := s.value.Get("streamErrorCode"); code.Type() == js.TypeNumber {
		reset.ErrorCode = network.StreamErrorCode(code.Float())
	}
	return reset
}

func (s *wtStream) Read(p []byte) (int, error) {
	s.reading.Lock()
	defer s.reading.Unlock()
	if len(p) == 0 {
		return 0, nil
	}
	for s.left == 0 {
		switch {
		case isClosed(s.noRead.done):
			return 0, s.noRead.why
		case isClosed(s.readDeadline.done()):
			return 0, os.ErrDeadlineExceeded
		}
		if s.next == nil {
			next := make(chan settled, 1)
			then(s.reader.Call("read"), func(r settled) { next <- r })
			s.next = next
		}
		select {
		case r := <-s.next:
			s.next = nil
			switch {
			case r.err != nil:
				s.noRead.end(s.conn.streamError(r))
			case r.value.Get("done").Bool():
				s.noRead.end(io.EOF)
			default:
				s.chunk = r.value.Get("value")
				s.left = s.chunk.Get("length").Int()
			}
		case <-s.noRead.done:
		case <-s.readDeadline.done():
		case <-s.conn.ctx.Done():
			s.noRead.end(s.conn.failed())
		}
	}
	if isClosed(s.noRead.done) && s.noRead.why != io.EOF {
		return 0, s.noRead.why
	}
	length := s.chunk.Get("length").Int()
	n := js.CopyBytesToGo(p, s.chunk.Call("subarray", length-s.left))
	bytesReceived.Add(int64(n))
	if s.left -= n; s.left == 0 {
		s.chunk = js.Value{}
	}
	return n, nil
}

func (s *wtStream) Write(p []byte) (n int, err error) {
	s.writing.Lock()
	defer s.writing.Unlock()
	for n < len(p) {
		if err := s.waitForRoom(); err != nil {
			return n, err
		}
		chunk := uint8Array().New(min(len(p)-n, wtChunk)) // the browser keeps it
		js.CopyBytesToJS(chunk, p[n:])
		ignore(s.writer.Call("write", chunk)) // failures arrive through the writer's closed promise
		n += chunk.Length()
		bytesSent.Add(int64(chunk.Length()))
	}
	return n, nil
}

// waitForRoom waits until the browser accepts another chunk.
func (s *wtStream) waitForRoom() error {
	for {
		switch {
		case isClosed(s.noWrite.done):
			return s.noWrite.why
		case isClosed(s.writeDeadline.done()):
			return os.ErrDeadlineExceeded
		}
		if size := s.writer.Get("desiredSize"); size.Type() == js.TypeNumber && size.Float() > 0 {
			return nil
		}
		ready := make(chan struct{})
		forget := then(s.writer.Get("ready"), func(settled) { close(ready) })
		select {
		case <-ready:
		case <-s.noWrite.done:
		case <-s.writeDeadline.done():
		case <-s.conn.ctx.Done():
			s.noWrite.end(s.conn.failed())
		}
		forget()
	}
}

var (
	errReadClosed  = errors.New("stream is closed for reading")
	errWriteClosed = errors.New("stream is closed for writing")
)

func (s *wtStream) CloseWrite() error {
	if s.noWrite.end(errWriteClosed) {
		s.call(s.writer, "close")
	}
	return nil
}

func (s *wtStream) CloseRead() error {
	if s.noRead.end(errReadClosed) {
		s.call(s.reader, "cancel")
	}
	return nil
}

func (s *wtStream) Close() error {
	defer s.stopTimers()
	return errors.Join(s.CloseWrite(), s.CloseRead())
}

// stopTimers stops the deadline timers of a finished stream.
func (s *wtStream) stopTimers() {
	s.deadlines.stop()
}

func (s *wtStream) Reset() error { return s.ResetWithError(0) }

func (s *wtStream) ResetWithError(code network.StreamErrorCode) error {
	defer s.stopTimers()
	why := &network.StreamError{ErrorCode: code}
	said := wtError(code)
	s.noWrite.end(why)
	s.noRead.end(why)
	s.abort(said) // even after CloseWrite, in case some data is unsent
	s.call(s.reader, "cancel", said)
	return nil
}

// abort discards unsent data, in a later task. Chromium 156 crashes if a writer is aborted after its session has ended
// but before the pending writes have failed.
func (s *wtStream) abort(why js.Value) {
	soon(func() {
		if s.conn.ctx.Err() == nil {
			s.call(s.writer, "abort", why)
		}
	})
}

// wtError returns the abort reason that carries code to the other end.
func wtError(code network.StreamErrorCode) (out js.Value) {
	constructor := js.Global().Get("WebTransportError")
	init := map[string]any{"source": "stream", "streamErrorCode": uint32(code)}
	if try(func() { out = constructor.New(init) }) != nil { // Chromium
		try(func() { out = constructor.New("", init) }) // the standard signature; if this fails too, the code is 0
	}
	return out
}

// call calls a method that returns a promise, and ignores the outcome.
func (s *wtStream) call(on js.Value, method string, args ...any) {
	try(func() { ignore(on.Call(method, args...)) })
}

// wtNetConn adapts a stream to net.Conn for the handshake.
type wtNetConn struct{ *wtStream }

func (c wtNetConn) LocalAddr() net.Addr  { return streamAddr(anyWebTransport.String()) }
func (c wtNetConn) RemoteAddr() net.Addr { return streamAddr(c.conn.addr.String()) }
