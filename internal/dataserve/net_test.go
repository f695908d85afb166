package dataserve

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"shoal/internal/data"
)

// network connects in-process hosts with pipes.
type network struct {
	mu    sync.Mutex
	hosts map[string]*host
}

type host struct {
	net  *network
	name string

	handlers sync.WaitGroup
	handle   func(peer string, stream net.Conn)
	conns    []net.Conn // incoming
	dead     bool
	mute     bool // dials to it hang
}

func (n *network) host(name string) *host {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.hosts == nil {
		n.hosts = map[string]*host{}
	}
	if n.hosts[name] == nil {
		n.hosts[name] = &host{net: n, name: name}
	}
	return n.hosts[name]
}

func (h *host) Handle(protocol string, f func(peer string, stream net.Conn)) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	h.handle = f
}

func (h *host) Open(ctx context.Context, peer string, addrs []string, protocol string) (net.Conn, error) {
	if protocol != Protocol || len(addrs) != 1 || addrs[0] != "at "+peer {
		return nil, fmt.Errorf("protocol %q at %v", protocol, addrs)
	}
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	to := h.net.hosts[peer]
	if to != nil && to.mute {
		h.net.mu.Unlock()
		<-ctx.Done()
		h.net.mu.Lock()
		return nil, context.Cause(ctx)
	}
	if to == nil || to.dead || to.handle == nil {
		return nil, errors.New("connection refused")
	}
	a, b := net.Pipe()
	to.conns = append(to.conns, b)
	handle := to.handle
	to.handlers.Go(func() { handle(h.name, b) })
	return a, nil
}

// kill closes all streams to h and refuses new ones.
func (h *host) kill() {
	h.net.mu.Lock()
	h.dead = true
	for _, c := range h.conns {
		c.Close()
	}
	h.net.mu.Unlock()
	h.handlers.Wait()
}

// cut closes all streams to h. While mute is true, new dials hang.
func (h *host) cut(mute bool) {
	h.net.mu.Lock()
	defer h.net.mu.Unlock()
	h.mute = mute
	for _, c := range h.conns {
		c.Close()
	}
}

// text returns a data set of a little over n chunks.
func text(t testing.TB, n int) *data.Local {
	t.Helper()
	b := make([]byte, n*data.ChunkSize+1000)
	for i := range b {
		b[i] = byte(i*7 + i>>16)
	}
	l, err := data.NewLocal(t.Context(), "text", data.Part{Path: "text", Bytes: b})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

// store is a Store that tests can observe and corrupt.
type store struct {
	data.ChunkSource
	has   func(i int) bool            // nil means all chunks
	spoil func(i int, b []byte) error // may be nil

	mu    sync.Mutex
	asked []int
	count atomic.Int32
}

func (s *store) Has(i int) bool { return s.has == nil || s.has(i) }

func (s *store) Chunk(ctx context.Context, i int) ([]byte, error) {
	s.mu.Lock()
	s.asked = append(s.asked, i)
	s.mu.Unlock()
	s.count.Add(1)
	b, err := s.ChunkSource.Chunk(ctx, i)
	if err == nil && s.spoil != nil {
		b = slices.Clone(b)
		err = s.spoil(i, b)
	}
	return b, err
}

// serve serves st on the named host.
func (n *network) serve(t testing.TB, name string, m *data.Manifest, st Store) *Server {
	t.Helper()
	h := n.host(name)
	s := Serve(ServerConfig{Transport: h, Run: "run", Secret: "secret", Manifest: m, Store: st, Log: discard})
	t.Cleanup(func() {
		s.Close()
		h.handlers.Wait()
	})
	return s
}

// config returns the Config of a fetcher on the named host that knows the given peers.
func (n *network) config(name string, peers ...string) Config {
	return Config{Transport: n.host(name), Run: "run", Secret: "secret", Peers: func() []Peer {
		var list []Peer
		for _, p := range peers {
			list = append(list, Peer{ID: p, Addrs: []string{"at " + p}})
		}
		return list
	}}
}

func fetcher(t testing.TB, cfg Config, l *data.Local) *Fetcher {
	t.Helper()
	f, err := Open(t.Context(), cfg, l.Manifest().Identity)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(f.Close)
	return f
}

// same checks that chunk i arrives intact.
func same(t testing.TB, f *Fetcher, l *data.Local, i int) {
	t.Helper()
	got, err := f.Chunk(t.Context(), i)
	if err != nil {
		t.Fatal(err)
	}
	want, err := l.Chunk(t.Context(), i)
	if err != nil {
		t.Fatal(err)
	}
	if !slices.Equal(got, want) {
		t.Fatalf("chunk %d has the wrong contents", i)
	}
}
