//go:build !js

// Package page serves what a browser needs to watch or join a run: the page, the peer and the kernels. It also serves
// the run's progress to clients that know its secret. See docs/browser.md.
package page

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"net"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	headerTime = 5 * time.Second
	readTime   = time.Minute
	writeTime  = 5 * time.Minute // for a slow download of the peer
	idleTime   = time.Minute
	closeTime  = time.Second     // for responses in flight when the server closes
	lingerTime = 4 * time.Second // a page polls every 3 s; see askEvery in wasm/web/page/main.mjs
	maxHeader  = 16 << 10        // bytes
	maxAnswers = 64              // concurrent requests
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
	files   map[string]*file
	answers chan struct{} // semaphore for requests in flight

	mu    sync.Mutex
	about map[string]func() any // by Authorization header; empty until the run exists
	told  time.Time             // when run.json was last served
}

// NewHandler returns a Handler, or ErrNotBuilt.
func NewHandler(c Config) (*Handler, error) {
	files, err := load(c)
	if err != nil {
		return nil, err
	}
	return &Handler{files: files, about: map[string]func() any{}, answers: make(chan struct{}, maxAnswers)}, nil
}

// Run starts serving the result of about as /run.json, to clients that know one of the secrets.
func (h *Handler) Run(about func() any, secrets ...string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, secret := range secrets {
		h.about[Authorization(secret)] = about
	}
}

// Linger gives open pages time to see that the run is over. It waits for lingerTime or until ctx ends. If no page has
// polled recently, it returns at once.
func (h *Handler) Linger(ctx context.Context) {
	h.mu.Lock()
	told := h.told
	h.mu.Unlock()
	if told.IsZero() || time.Since(told) > lingerTime {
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
	if r.URL.Path == "/run.json" {
		h.tell(w, r)
		return
	}
	f := h.files[r.URL.Path]
	if f == nil {
		http.Error(w, "there is nothing at this address", http.StatusNotFound)
		return
	}
	f.serve(w, r)
}

// tell serves run.json.
func (h *Handler) tell(w http.ResponseWriter, r *http.Request) {
	h.mu.Lock()
	started := len(h.about) > 0
	var about func() any
	for key, f := range h.about {
		if subtle.ConstantTimeCompare([]byte(r.Header.Get("Authorization")), []byte(key)) == 1 {
			about = f
		}
	}
	h.mu.Unlock()
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Content-Type", "application/json")
	code, what := http.StatusOK, any(nil)
	switch {
	case !started:
		code, what = http.StatusServiceUnavailable, failure{"the run has not started yet"}
	case about == nil:
		code, what = http.StatusUnauthorized, failure{"you need the run's link to see this"}
	default:
		h.mu.Lock()
		h.told = time.Now()
		h.mu.Unlock()
		what = about()
	}
	text, err := json.Marshal(what)
	if err != nil {
		code, text = http.StatusInternalServerError, []byte(`{"error":"the run's state can't be encoded as JSON"}`)
	}
	w.WriteHeader(code)
	w.Write(append(text, '\n')) // fails only if the client is gone
}

type failure struct {
	Error string `json:"error"`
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
