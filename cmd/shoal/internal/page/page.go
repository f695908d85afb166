//go:build !js

// Package page serves what a browser needs to watch or join a run: the page, the peer and the kernels. It also serves
// the run's progress to clients that know its secret. See docs/internals/page.md.
package page

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/http/httputil"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"shoal/peer"
)

const (
	headerTime = 5 * time.Second
	readTime   = time.Minute
	writeTime  = 5 * time.Minute // for a slow download of the peer
	idleTime   = time.Minute
	closeTime  = time.Second      // for responses in flight when the server closes
	lingerTime = 4 * time.Second  // a page polls every 3 s; see askEvery in wasm/web/page/main.mjs
	openTime   = 15 * time.Second // a page that has not polled for this long is closed; one that computes polls less
	maxHeader  = 16 << 10         // bytes
	maxAnswers = 64               // concurrent requests
)

// policy allows only the page's own scripts and workers, and connections to peers at any address.
const policy = "default-src 'none'; script-src 'self' 'wasm-unsafe-eval'; worker-src 'self' blob:; " +
	"style-src 'self'; img-src 'self' data:; font-src 'self'; manifest-src 'self'; " +
	"connect-src 'self' ws: wss: https:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"

// Config says what is served.
type Config struct {
	Dist fs.FS // the built peer; if nil, the embedded one
	More fs.FS // extra files, served at /; may be nil
}

// Handler serves the page. Its methods may be called from any goroutine.
type Handler struct {
	files    atomic.Pointer[fileSet]
	answers  chan struct{} // semaphore for requests in flight
	building atomic.Bool
	visited  chan struct{}                         // gets a value when a page asks for the peer
	sockets  atomic.Pointer[httputil.ReverseProxy] // see PassSockets

	mu    sync.Mutex
	run   *Run
	roles map[string]peer.Role // by Authorization header; empty until the run exists
	title string               // for the previews of links; empty for the usual one
	told  time.Time            // when run.json was last served
}

// NewHandler returns a Handler. See CanJoin for a program without the browser's peer.
func NewHandler(c Config) (*Handler, error) {
	files, err := load(c)
	if err != nil {
		return nil, err
	}
	h := &Handler{roles: map[string]peer.Role{}, answers: make(chan struct{}, maxAnswers),
		visited: make(chan struct{}, 1)}
	h.files.Store(files)
	return h, nil
}

// Show starts serving a run as /run.json, to those who have the secret or the code of one of the links.
func (h *Handler) Show(run *Run, links ...peer.Link) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.run = run
	for _, l := range links {
		h.roles[Authorization(l.Secret)], h.roles[Authorization(l.Code())] = l.Role, l.Role
	}
}

// Publish makes title the headline in the previews of the page's links. Anybody can read it, without a secret.
func (h *Handler) Publish(title string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.title = title
}

// Linger gives open pages time to see that the run has ended. It waits for lingerTime or until ctx ends. If no page has
// polled recently, it returns at once.
func (h *Handler) Linger(ctx context.Context) {
	h.mu.Lock()
	told := h.told
	h.mu.Unlock()
	if told.IsZero() || time.Since(told) > openTime {
		return
	}
	select {
	case <-time.After(lingerTime):
	case <-ctx.Done():
	}
}

// Authorization returns the value of the header that a request for run.json must carry.
func Authorization(secret string) string {
	sum := sha256.Sum256([]byte("shoal page\x00" + secret))
	return "Shoal " + hex.EncodeToString(sum[:])
}

func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if h.passSocket(w, r) {
		return
	}
	h.guard(w, r, func() {
		h.mu.Lock()
		title, run := h.title, h.run
		h.mu.Unlock()
		switch model := run.offered(); {
		case r.URL.Path == "/run.json":
			h.tell(w, r)
		case model != nil && subtle.ConstantTimeCompare([]byte(r.URL.Path), []byte("/"+model.URL)) == 1:
			run.serveModel(w, r, model)
		default:
			h.serveFile(w, r, title)
		}
	})
}

// ServeFiles serves only what needs no secret and is the same for all runs: the page at /, its scripts, the browser's
// peer and /program.json. title, unless it is empty, is the headline in the previews of the page's links.
func (h *Handler) ServeFiles(w http.ResponseWriter, r *http.Request, title string) {
	h.guard(w, r, func() { h.serveFile(w, r, title) })
}

// guard sets the headers of all responses, and calls serve unless the request is refused.
func (h *Handler) guard(w http.ResponseWriter, r *http.Request, serve func()) {
	head := w.Header()
	head.Set("Content-Security-Policy", policy)
	head.Set("Cross-Origin-Opener-Policy", "same-origin")
	head.Set("Cross-Origin-Embedder-Policy", "require-corp")
	head.Set("Cross-Origin-Resource-Policy", "same-origin")
	head.Set("X-Content-Type-Options", "nosniff")
	head.Set("Referrer-Policy", "no-referrer")
	select {
	case h.answers <- struct{}{}:
		defer func() { <-h.answers }()
	default:
		head.Set("Retry-After", "1")
		http.Error(w, "too many requests, try again", http.StatusServiceUnavailable)
		return
	}
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		head.Set("Allow", "GET, HEAD")
		http.Error(w, "only GET and HEAD are allowed", http.StatusMethodNotAllowed)
		return
	}
	serve()
}

func (h *Handler) serveFile(w http.ResponseWriter, r *http.Request, title string) {
	building := h.building.Load() // before the files, which a build stores before it ends
	files := h.files.Load()
	f := files.byPath[r.URL.Path]
	switch {
	case r.URL.Path == "/program.json":
		select {
		case h.visited <- struct{}{}:
		default:
		}
		serveJSON(w, r, http.StatusOK, fmt.Appendf(nil, `{"ready":%t,"building":%t,"bytes":%d}`+"\n",
			files.peer, building && !files.peer, files.peerBytes(r.Header.Get("Accept-Encoding"))))
		return
	case f == nil:
		http.Error(w, "there is nothing at this address", http.StatusNotFound)
		return
	case r.URL.Path == "/" && title != "":
		if titled, err := files.titled(title); err == nil {
			f = titled
		}
	}
	f.serve(w, r)
}

// tell serves run.json.
func (h *Handler) tell(w http.ResponseWriter, r *http.Request) {
	h.mu.Lock()
	run, role, known := h.run, peer.Watcher, false
	for key, its := range h.roles {
		if subtle.ConstantTimeCompare([]byte(r.Header.Get("Authorization")), []byte(key)) == 1 {
			role, known, h.told = its, true, time.Now()
		}
	}
	h.mu.Unlock()
	if wantsModel(r, role) {
		run.wanted.Store(new(time.Now()))
	}
	if run != nil && !known {
		serveJSON(w, r, http.StatusUnauthorized, []byte(`{"error":"you need the run's link to see this"}`+"\n"))
		return
	}
	if run != nil {
		if state := run.State(role); state != nil {
			serveJSON(w, r, http.StatusOK, state)
			return
		}
	}
	serveJSON(w, r, http.StatusServiceUnavailable, []byte(`{"error":"the run has not started yet"}`+"\n"))
}

// serveJSON compresses, because a page on mobile data asks every few seconds. Writes fail only if the client is gone.
func serveJSON(w http.ResponseWriter, r *http.Request, code int, text []byte) {
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Content-Type", "application/json")
	if len(text) < smallest || !accepts(r.Header.Get("Accept-Encoding"), "gzip") {
		w.WriteHeader(code)
		w.Write(text)
		return
	}
	w.Header().Set("Content-Encoding", "gzip")
	w.WriteHeader(code)
	z, _ := gzip.NewWriterLevel(w, gzip.HuffmanOnly) // without matches, the size can't betray a link to one who adds text
	z.Write(text)
	z.Close()
}

// serve sends the file in the best coding that the browser accepts.
func (f *file) serve(w http.ResponseWriter, r *http.Request) {
	head := w.Header()
	head.Set("Content-Type", f.kind)
	head.Set("Cache-Control", f.maxAge)
	head.Add("Vary", "Accept-Encoding")
	coding, body := f.best(r.Header.Get("Accept-Encoding"))
	etag := strconv.Quote(strings.TrimSuffix(f.etag+"-"+coding, "-"))
	head.Set("ETag", etag)
	if slices.Contains(strings.Split(r.Header.Get("If-None-Match"), ", "), etag) {
		w.WriteHeader(http.StatusNotModified)
		return
	}
	if body == nil { // the file exists only in codings that the browser doesn't accept
		z, err := gzip.NewReader(bytes.NewReader(f.coded["gzip"]))
		if err != nil {
			http.Error(w, "the file can't be decompressed", http.StatusInternalServerError)
			return
		}
		if r.Method == http.MethodGet {
			io.Copy(w, z) // fails only if the client is gone
		}
		return
	}
	if coding != "" {
		head.Set("Content-Encoding", coding)
	}
	head.Set("Content-Length", strconv.Itoa(len(body)))
	if r.Method == http.MethodGet {
		w.Write(body)
	}
}

// best returns the coding to send and the content. The content is nil if no stored coding is acceptable.
func (f *file) best(accepted string) (coding string, body []byte) {
	for _, c := range codings {
		if body := f.coded[c.name]; body != nil && accepts(accepted, c.name) {
			return c.name, body
		}
	}
	return "", f.coded[""]
}

// accepts reports whether an Accept-Encoding header allows a coding.
func accepts(header, coding string) bool {
	for _, part := range strings.Split(header, ",") {
		name, q, _ := strings.Cut(part, ";")
		if strings.TrimSpace(name) == coding {
			q = strings.TrimPrefix(strings.TrimSpace(q), "q=")
			v, err := strconv.ParseFloat(q, 64)
			return err != nil || v > 0
		}
	}
	return false
}

// Server serves a Handler at an address.
type Server struct {
	*Handler
	listener net.Listener
	http     http.Server
	served   sync.WaitGroup
}

// ServeNear prefers these ports, because people can remember them.
const (
	near     = 4780
	nearMost = 20
)

// ServeNear serves h on the first free port from 4780, or else on any port. An empty host means all addresses.
func ServeNear(host string, h *Handler) (s *Server, err error) {
	for i := range nearMost + 1 {
		port := near + i
		if i == nearMost {
			port = 0
		}
		if s, err = Serve(net.JoinHostPort(host, strconv.Itoa(port)), h, nil); err == nil {
			break
		}
	}
	return s, err
}

// Serve serves h at addr (host:port). If around is not nil, it gets all requests and should pass the page's on to h.
func Serve(addr string, h *Handler, around http.Handler) (*Server, error) {
	if around == nil {
		around = h
	}
	l, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, err
	}
	s := &Server{Handler: h, listener: l}
	s.http = http.Server{Handler: around, ReadHeaderTimeout: headerTime, ReadTimeout: readTime, WriteTimeout: writeTime,
		IdleTimeout: idleTime, MaxHeaderBytes: maxHeader}
	s.served.Go(func() { s.http.Serve(l) }) // ends with Close
	return s, nil
}

// Addresses returns the page's URLs without a run's link. The local one comes first.
func (s *Server) Addresses() (list []string) {
	at := s.listener.Addr().(*net.TCPAddr)
	port := strconv.Itoa(at.Port)
	url := func(host string) string { return "http://" + net.JoinHostPort(host, port) + "/" }
	if !at.IP.IsUnspecified() {
		return []string{url(at.IP.String())}
	}
	list = append(list, url("localhost"))
	addrs, err := net.InterfaceAddrs()
	if err != nil { // the local address still works
		return list
	}
	for _, a := range addrs {
		n, ok := a.(*net.IPNet)
		if ok && !n.IP.IsLoopback() && !n.IP.IsLinkLocalUnicast() && !n.IP.IsMulticast() {
			list = append(list, url(n.IP.String()))
		}
	}
	return list
}

// Close stops the server.
func (s *Server) Close() error {
	ctx, cancel := context.WithTimeout(context.Background(), closeTime)
	defer cancel()
	err := s.http.Shutdown(ctx)
	if errors.Is(err, context.DeadlineExceeded) { // a response was still in flight
		err = s.http.Close()
	}
	s.served.Wait()
	return err
}

// Port returns the port that s listens on.
func (s *Server) Port() string { return strconv.Itoa(s.listener.Addr().(*net.TCPAddr).Port) }
