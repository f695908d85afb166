package peer

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/libp2p/go-libp2p/core/host"
	"github.com/libp2p/go-libp2p/core/network"
	"github.com/libp2p/go-libp2p/core/peer"
	"github.com/libp2p/go-libp2p/core/peerstore"
	"github.com/libp2p/go-libp2p/core/protocol"
	ma "github.com/multiformats/go-multiaddr"
	msmux "github.com/multiformats/go-multistream"
	"golang.org/x/sync/singleflight"

	"shoal/internal/patience"
)

const (
	openTimeout  = 30 * time.Second // for Open, unless its context ends sooner
	addrTimeout  = 10 * time.Second // for dialling one address
	maxDialAddrs = 64               // maximum number of addresses passed to Open
	memberTag    = "shoal-member"   // protects a connection from being trimmed
)

// Host is a peer of the network. Its methods may be called from any goroutine.
type Host struct {
	host     host.Host
	identity *identity
	announce []ma.Multiaddr
	good     *goodAddrs
	ends     *lastEndpoints
	log      *slog.Logger
	maxPeers int
	disc     discovery
	daemon   *daemon
	received func(bytes int) // see Counting; may be nil

	run, provided atomic.Pointer[Link] // see Use and ProvideRun
	reservations  reservations
	searches      singleflight.Group // for circuits, by peer id
	patience      patience.Patience
	connsChanged  event // a connection has opened or closed
	addrsChanged  event // this host's own addresses have changed
	published     event // meeting points need a new deposit

	ctx    context.Context // ends when Close begins
	cancel context.CancelFunc

	mu         sync.Mutex
	closed     bool
	disconnect []func(string)
	stops      []func()       // called before the libp2p host is closed
	handlers   sync.WaitGroup // running handlers, disconnect callbacks and background work; only begin may call Add
	lingering  sync.WaitGroup // streams that are closing; only begin may call Add

	close    sync.Once
	closeErr error
}

// newHost wraps a libp2p host that is already listening.
func newHost(h host.Host, id *identity, s settings) *Host {
	ctx, cancel := context.WithCancel(context.Background())
	out := &Host{
		host: h, identity: id, announce: s.announce, good: s.good, ends: newLastEndpoints(),
		log: s.Log, maxPeers: s.MaxPeers, ctx: ctx, cancel: cancel, daemon: s.daemon,
		reservations: reservations{at: map[peer.ID]*reservation{}},
	}
	h.Network().Notify(&network.NotifyBundle{ConnectedF: s.good.connected, DisconnectedF: out.disconnected})
	h.Network().Notify(&network.NotifyBundle{ConnectedF: out.ends.connected})
	h.Network().Notify(&network.NotifyBundle{ConnectedF: out.connected})
	h.SetStreamHandler(pingProtocol, func(s network.Stream) { s.Close() })
	handleRequests(out, punchProtocol, out.answerPunch)
	return out
}

// Self returns this peer's id.
func (h *Host) Self() string { return h.host.ID().String() }

// Addrs returns the multiaddrs at which others can dial this peer: first Config.Announce and forwarded ports, then
// addresses through meeting points, then the listening addresses with their actual ports, loopback last. It returns at
// most 32, the limit of a Link. A browser has one circuit address per connected daemon, and so none before its first
// Open.
func (h *Host) Addrs() []string { return texts(h.addrs()) }

// Listening returns the addresses that the host listens on, with their actual ports, in the form of Config.Listen.
func (h *Host) Listening() []string {
	list := texts(slices.DeleteFunc(h.host.Network().ListenAddresses(), isCircuit))
	slices.Sort(list)
	return list
}

// Neighbours returns the peers that are connected and can be dialled, with the addresses that they have named.
func (h *Host) Neighbours() map[string][]string {
	all := map[string][]string{}
	for _, id := range h.host.Network().Peers() {
		addrs := texts(slices.DeleteFunc(h.host.Peerstore().Addrs(id), isCircuit))
		if slices.Sort(addrs); len(addrs) > 0 {
			all[id.String()] = addrs[:min(len(addrs), maxLinkAddrs)]
		}
	}
	return all
}

func texts(addrs []ma.Multiaddr) []string {
	out := make([]string, len(addrs))
	for i, a := range addrs {
		out[i] = a.String()
	}
	return out
}

// Open opens a stream to a peer. If there is no connection yet, it dials addrs and any addresses that it already knows.
// If they don't answer, it asks a third peer to carry the connection. It returns once the peer has agreed to speak
// proto, and gives up after 30 s even if ctx allows more. The error may wrap ErrUnreachable, ErrRefused, ErrWrongPeer,
// ErrNotMet, ErrNoMeetingPoint, ErrProtocol, ErrClosed or the context's error.
//
// A carried stream is reset when a direct connection replaces its circuit. Open it again to use that connection.
//
// Closing the stream ends both directions: the other end reads the remaining data and then EOF, and its writes fail
// within 2 s. The stream also has a CloseWrite() error method.
func (h *Host) Open(ctx context.Context, peerID string, addrs []string, proto string) (net.Conn, error) {
	id, err := parsePeer(peerID)
	if err != nil {
		return nil, fmt.Errorf("peer: open: %w", err)
	}
	if len(addrs) > maxDialAddrs {
		return nil, fmt.Errorf("peer: open: %d addresses, at most %d", len(addrs), maxDialAddrs)
	}
	var dial []ma.Multiaddr
	for _, text := range addrs {
		a, err := parseAddr(text)
		if err != nil {
			return nil, fmt.Errorf("peer: open: %w", err)
		}
		dial = append(dial, a)
	}
	ctx, cancel := context.WithTimeout(ctx, openTimeout)
	defer cancel()
	defer context.AfterFunc(h.ctx, cancel)()

	s, err := h.open(ctx, id, dial, protocol.ID(proto))
	if h.ctx.Err() != nil {
		if s != nil {
			s.Reset()
		}
		return nil, ErrClosed
	}
	if err != nil {
		return nil, err
	}
	return &streamConn{s: s, host: h}, nil
}

// Drop closes all connections to a peer. Their streams are reset locally even if the peer is unreachable. The next Open
// dials again.
func (h *Host) Drop(peerID string) {
	id, err := parsePeer(peerID)
	if err != nil {
		return
	}
	if err := h.host.Network().ClosePeer(id); err != nil {
		h.log.Debug("closing a connection", "peer", short(id), "err", err)
	}
}

// Forget discards the addresses of a peer that has left. Otherwise a DHT record would keep them for half an hour.
func (h *Host) Forget(peerID string) {
	if id, err := parsePeer(peerID); err == nil {
		h.ends.forget(id)
		h.good.forget(h.host.Peerstore().Addrs(id))
		h.host.Peerstore().ClearAddrs(id)
	}
}

func (h *Host) open(ctx context.Context, id peer.ID, addrs []ma.Multiaddr, proto protocol.ID) (network.Stream, error) {
	if id == h.host.ID() {
		return nil, fmt.Errorf("dial peer %s: %w: that is this peer itself", id, ErrUnreachable)
	}
	own, points := splitAddrs(addrs)
	h.host.Peerstore().AddAddrs(id, own, peerstore.TempAddrTTL) // callers pass them to every Open
	conn, err := h.connect(ctx, id, points)
	if err != nil {
		return nil, err
	}
	if !throughCircuit(conn) {
		if r := h.reserve(conn); h.daemon == nil { // a browser has no address without its reservations
			_ = r.wait(ctx) // keep logs the error
		}
	}
	s, err := h.newStream(ctx, conn, proto)
	if err != nil {
		return nil, fmt.Errorf("open stream to peer %s: %w", short(id), err)
	}
	return s, nil
}

// negotiate waits until the other end accepts the protocol. libp2p's NewStream may defer this to the first Read, where
// a missed deadline would break the whole stream.
func negotiate(ctx context.Context, s network.Stream, proto protocol.ID) error {
	stop := context.AfterFunc(ctx, func() { s.Reset() })
	err := msmux.SelectProtoOrFail(proto, s)
	if !stop() {
		return ctx.Err()
	}
	if errors.Is(err, msmux.ErrNotSupported[protocol.ID]{}) {
		return fmt.Errorf("%s: %w", proto, ErrProtocol)
	}
	if err != nil {
		return singleLine{err}
	}
	return s.SetProtocol(proto)
}

// Handle registers f for incoming streams of proto. Each call runs in its own goroutine and owns the stream. A nil f
// removes the handler. Close waits for f, so f must return when its stream fails.
func (h *Host) Handle(proto string, f func(peer string, stream net.Conn)) {
	if f == nil {
		h.host.RemoveStreamHandler(protocol.ID(proto))
		return
	}
	h.host.SetStreamHandler(protocol.ID(proto), func(s network.Stream) {
		if !h.begin(&h.handlers) {
			s.Reset()
			return
		}
		defer h.handlers.Done()
		f(s.Conn().RemotePeer().String(), &streamConn{s: s, host: h})
	})
}

// Counts returns the numbers of open streams and connections, including libp2p's own.
func (h *Host) Counts() (streams, conns int) {
	all := h.host.Network().Conns()
	for _, c := range all {
		streams += c.Stat().NumStreams
	}
	return streams, len(all)
}

// Connected reports whether there is a connection to a peer, or was a moment ago.
func (h *Host) Connected(peerID string) bool {
	id, err := parsePeer(peerID)
	return err == nil && h.host.Network().Connectedness(id) == network.Connected
}

// Transports returns the sorted names of the transports in use: tcp, quic, ws, webtransport, and circuit for relayed
// connections.
func (h *Host) Transports() []string {
	used := map[string]bool{}
	for _, c := range h.host.Network().Conns() {
		if name := transportNames[kindOf(c.RemoteMultiaddr())]; name != "" {
			used[name] = true
		}
	}
	return slices.Sorted(maps.Keys(used))
}

var transportNames = map[kind]string{
	kindTCP: "tcp", kindQUIC: "quic", kindWS: "ws", kindWebTransport: "webtransport", kindCircuit: "circuit",
}

// OnDisconnect registers f to be called, in its own goroutine, when the last connection to a peer is closed, is reset
// or times out. Close waits for f to return. The callback cannot be removed.
func (h *Host) OnDisconnect(f func(peer string)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.disconnect = append(h.disconnect, f)
}

func (h *Host) disconnected(n network.Network, c network.Conn) {
	id := c.RemotePeer()
	h.connsChanged.signal()
	if other := h.direct(id); h.reservations.end(c) && other != nil {
		h.reserve(other)
	}
	if n.Connectedness(id) == network.Connected {
		return // another connection is still open
	}
	h.mu.Lock()
	callbacks := h.disconnect
	h.mu.Unlock()
	for _, f := range callbacks {
		h.background(func() { f(id.String()) })
	}
}

// Protect exempts a peer's connection from being closed when there are more than Config.MaxPeers peers.
func (h *Host) Protect(peerID string) {
	if id, err := parsePeer(peerID); err == nil {
		h.host.ConnManager().Protect(id, memberTag)
	}
}

// Unprotect undoes Protect.
func (h *Host) Unprotect(peerID string) {
	if id, err := parsePeer(peerID); err == nil {
		h.host.ConnManager().Unprotect(id, memberTag)
	}
}

// beforeClose registers stop to run before the libp2p host is closed. It returns false if Close has already begun.
func (h *Host) beforeClose(stop func()) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !h.closed {
		h.stops = append(h.stops, stop)
	}
	return !h.closed
}

// begin adds to a group that Close waits for, unless Close has begun.
func (h *Host) begin(g *sync.WaitGroup) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.closed {
		return false
	}
	g.Add(1)
	return true
}

// background runs f in a goroutine that Close waits for. It returns false if Close has begun.
func (h *Host) background(f func()) bool {
	if !h.begin(&h.handlers) {
		return false
	}
	go func() {
		defer h.handlers.Done()
		f()
	}()
	return true
}

// Close shuts the Host down. It gives streams that are already closed up to 2 s to finish, resets all others, and waits
// for handlers and callbacks. It may be called more than once.
func (h *Host) Close() error {
	h.close.Do(func() {
		h.mu.Lock()
		h.closed = true
		stops := h.stops
		h.mu.Unlock()
		h.cancel()
		for _, stop := range stops {
			stop()
		}
		waitAtMost(&h.lingering, closeLinger)
		h.closeErr = errors.Join(h.host.Close(), h.identity.release())
		h.lingering.Wait()
		h.handlers.Wait()
	})
	return h.closeErr
}

// waitAtMost waits for g, but no longer than d. The caller must ensure that g finishes eventually.
func waitAtMost(g *sync.WaitGroup, d time.Duration) {
	done := make(chan struct{})
	go func() {
		g.Wait()
		close(done)
	}()
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-done:
	case <-timer.C:
	}
}
