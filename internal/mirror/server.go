package mirror

import (
	"context"
	"crypto/subtle"
	"errors"
	"maps"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"time"

	"shoal/internal/checkpoint"
)

// maxArrivals limits the peers that may wait at once. Anybody with a volunteers' link can arrive.
const maxArrivals = 1024

// ServerConfig configures Serve.
type ServerConfig struct {
	Transport   Transport
	Run, Secret string
	GuestSecret string        // if set, its holders may arrive, but can't read
	Dir         func() string // this peer's folder, or ""

	// Compare is given a member's standing, and returns this peer's.
	Compare func(peer string, other Standing) Standing
}

// Arrival is a peer that waits for the run to resume.
type Arrival struct {
	Peer   string
	Addrs  []string
	Member bool // it has the members' secret, so its files may be used
}

// Server serves this peer's checkpoints.
type Server struct {
	cfg     ServerConfig
	ctx     context.Context
	stop    context.CancelFunc
	tasks   sync.WaitGroup
	begun   chan struct{} // closed when run is set
	changed chan struct{} // signals a change of waiting

	mu      sync.Mutex
	checks  map[checkedFile]*check
	waiting map[net.Conn]Arrival
	run     []byte
	used    time.Time // when the last read was answered
}

type checkedFile struct {
	path string
	file checkpoint.File
}

// check is the comparison of a file with its hash, which is done once for all readers.
type check struct {
	done chan struct{}
	err  error
}

// Serve starts serving. The caller must call Close.
func Serve(cfg ServerConfig) *Server {
	s := &Server{cfg: cfg, begun: make(chan struct{}), changed: make(chan struct{}, 1), checks: map[checkedFile]*check{},
		waiting: map[net.Conn]Arrival{}}
	s.ctx, s.stop = context.WithCancel(context.Background())
	cfg.Transport.Handle(Protocol, s.handle)
	return s
}

// Close stops the server and waits for its goroutines. s may be nil.
func (s *Server) Close() {
	if s == nil {
		return
	}
	s.cfg.Transport.Handle(Protocol, nil)
	s.mu.Lock()
	s.stop()
	s.mu.Unlock()
	s.tasks.Wait()
}

// Linger returns when nobody has read anything for the time idle, or when ctx ends.
func (s *Server) Linger(ctx context.Context, idle time.Duration) {
	for wait := idle; wait > 0; {
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return
		}
		s.mu.Lock()
		wait = idle - time.Since(s.used)
		s.mu.Unlock()
	}
}

// Arrivals returns the peers that are waiting, sorted by id, and a channel that signals the next change.
func (s *Server) Arrivals() ([]Arrival, <-chan struct{}) {
	s.mu.Lock()
	defer s.mu.Unlock()
	list := slices.SortedFunc(maps.Values(s.waiting), func(a, b Arrival) int { return strings.Compare(a.Peer, b.Peer) })
	return slices.CompactFunc(list, func(a, b Arrival) bool { return a.Peer == b.Peer }), s.changed
}

// Begin answers the peers that are waiting, and all that arrive later, with the run's description.
func (s *Server) Begin(run []byte) {
	s.run = run
	close(s.begun)
}

func (s *Server) handle(peer string, conn net.Conn) {
	defer conn.Close()
	s.mu.Lock()
	open := s.ctx.Err() == nil
	if open {
		s.tasks.Add(1)
	}
	s.mu.Unlock()
	if !open {
		return
	}
	defer s.tasks.Done()
	defer context.AfterFunc(s.ctx, func() { conn.Close() })()
	defer s.setWaiting(conn, nil)
	c, h := newStream(conn), hello{}
	if c.receive(&h, maxRequest) != nil {
		return
	}
	has := func(secret string) bool {
		return h.Run == s.cfg.Run && secret != "" && subtle.ConstantTimeCompare([]byte(h.Secret), []byte(secret)) == 1
	}
	member := has(s.cfg.Secret)
	for {
		var q request
		if c.receive(&q, maxRequest) != nil {
			return
		}
		var r reply
		var body []byte
		switch {
		case q.Kind == kindArrive && (member || has(s.cfg.GuestSecret)):
			r = s.arrive(conn, Arrival{peer, q.Addrs, member})
		case !member:
			r.Refused = "only the run's members may read its checkpoints"
		case q.Kind == kindList:
			r.Listings = checkpoint.Listings(s.cfg.Dir())
		case q.Kind == kindRead:
			r, body = s.read(q)
		case q.Kind == kindCompare:
			r.Standing = s.cfg.Compare(peer, q.Standing)
		default:
			r.Refused = "unknown request: use the same release on all peers"
		}
		if c.send(r) != nil || c.WriteFull(body) != nil {
			return
		}
	}
}

// setWaiting records that a stream's peer waits, or with nil that it has gone.
func (s *Server) setWaiting(conn net.Conn, a *Arrival) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch _, known := s.waiting[conn]; {
	case known == (a != nil), !known && !a.Member && len(s.waiting) >= maxArrivals:
		return
	case known:
		delete(s.waiting, conn)
	default:
		s.waiting[conn] = *a
	}
	select {
	case s.changed <- struct{}{}:
	default:
	}
}

func (s *Server) arrive(conn net.Conn, a Arrival) reply {
	s.setWaiting(conn, &a)
	if !s.hold(s.begun) {
		return reply{Again: true}
	}
	return reply{Run: s.run}
}

// hold reports whether done is closed within holdFor.
func (s *Server) hold(done <-chan struct{}) bool {
	select {
	case <-done:
		return true
	case <-time.After(holdFor):
	case <-s.ctx.Done():
	}
	return false
}

func (s *Server) read(q request) (r reply, body []byte) {
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.used = time.Now()
	}()
	path, err := checkpoint.Locate(s.cfg.Dir(), q.Step, q.File)
	if err != nil || q.Length < 0 || q.Length > maxRead {
		return reply{Refused: "that peer has no such file"}, nil
	}
	c := s.checkOnce(checkedFile{path, q.File})
	if !s.hold(c.done) {
		return reply{Again: true}, nil
	}
	if err = c.err; err == nil {
		body, err = readAt(path, q.Offset, q.Length)
	}
	switch { // the errors name local paths, which are nobody else's business
	case errors.Is(err, os.ErrNotExist):
		return reply{Refused: "that peer has no such file"}, nil
	case err != nil:
		return reply{Refused: "that peer's copy is damaged or can't be read"}, nil
	}
	return r, body
}

// checkOnce returns the check of a file, and starts it if necessary.
func (s *Server) checkOnce(f checkedFile) *check {
	s.mu.Lock()
	defer s.mu.Unlock()
	if c := s.checks[f]; c != nil {
		return c
	}
	c := &check{done: make(chan struct{})}
	if _, c.err = os.Stat(f.path); c.err != nil { // not remembered, since the file may come later
		close(c.done)
		return c
	}
	const most = 4096 // a long run has ever new files, and forgetting one only costs another check
	if len(s.checks) >= most {
		clear(s.checks)
	}
	s.checks[f] = c
	s.tasks.Go(func() {
		defer close(c.done)
		c.err = f.file.Check(s.ctx, f.path)
	})
	return c
}

func readAt(path string, offset int64, length int) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	body := make([]byte, length)
	_, err = f.ReadAt(body, offset)
	return body, err
}
