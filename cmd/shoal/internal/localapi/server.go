package localapi

import (
	"context"
	"crypto/rand"
	"crypto/subtle"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"sync"
	"time"
)

const (
	statusPath  = "/status"
	recoverPath = "/recover"
	invitePath  = "/invite"
	pausePath   = "/pause"
	readmitPath = "/readmit/" // followed by the peer id

	headerTime = 5 * time.Second // for a client to send its request
	closeTime  = time.Second     // for requests in flight when the server closes
)

// Server serves the API for this process and owns the process's file.
type Server struct {
	file   string
	source Source
	http   http.Server
	ctx    context.Context // cancelled when Close stops waiting
	stop   context.CancelFunc
	served sync.WaitGroup // the listener and the handlers; handlers register through begin

	mu     sync.Mutex
	closed bool
}

// failure is the JSON form of an error.
type failure struct {
	Error string `json:"error"`
}

// Serve starts serving source and removes the files of dead processes. A process can have only one Server.
func Serve(source Source) (*Server, error) {
	if _, err := List(); err != nil { // List removes stale files
		return nil, err
	}
	listener, err := loopback()
	if err != nil {
		return nil, err
	}
	st := source.Status()
	p := Process{PID: os.Getpid(), Host: hostname(), RunID: st.RunID, Name: st.Name, Started: time.Now(),
		Address: listener.Addr().String(), Token: rand.Text()}
	file, err := put(&p)
	if err != nil {
		listener.Close()
		return nil, err
	}
	s := &Server{file: file, source: source}
	s.ctx, s.stop = context.WithCancel(context.Background())
	s.http = http.Server{Handler: s.guard(p.Token, s.handler()), ReadHeaderTimeout: headerTime, ReadTimeout: headerTime}
	s.served.Go(func() { s.http.Serve(listener) }) // ends with Close
	return s, nil
}

// loopback listens on a free port of the loopback interface.
func loopback() (net.Listener, error) {
	l, err := net.Listen("tcp4", "127.0.0.1:0")
	if err == nil {
		return l, nil
	}
	if l, err6 := net.Listen("tcp6", "[::1]:0"); err6 == nil {
		return l, nil
	}
	return nil, fmt.Errorf("listen on loopback: %w", err)
}

// Close stops the server and removes its file.
func (s *Server) Close() error {
	err := take(s.file)
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), closeTime)
	defer cancel()
	shut := s.http.Shutdown(ctx)
	s.stop()
	if shut != nil { // a request was still in flight
		s.http.Close()
	}
	s.served.Wait()
	return err
}

// begin registers a request for Close to wait for. It returns false if Close has been called.
func (s *Server) begin() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.closed {
		s.served.Add(1)
	}
	return !s.closed
}

// guard rejects requests that lack the token.
func (s *Server) guard(token string, next http.Handler) http.Handler {
	want := []byte("Bearer " + token)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case subtle.ConstantTimeCompare([]byte(r.Header.Get("Authorization")), want) != 1:
			answer(w, http.StatusUnauthorized, failure{"missing or wrong token"})
		case !s.begin():
			answer(w, http.StatusServiceUnavailable, failure{"the process is shutting down"})
		default:
			defer s.served.Done()
			next.ServeHTTP(w, r)
		}
	})
}

func (s *Server) handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+statusPath, func(w http.ResponseWriter, _ *http.Request) {
		answer(w, http.StatusOK, s.source.Status())
	})
	mux.HandleFunc("GET "+invitePath, func(w http.ResponseWriter, _ *http.Request) {
		in, err := Invitation{}, ErrNoInvitation
		if source, ok := s.source.(Inviter); ok {
			in, err = source.Invitation()
		}
		if err != nil {
			answer(w, http.StatusConflict, failure{err.Error()})
			return
		}
		answer(w, http.StatusOK, in)
	})
	done := func(w http.ResponseWriter, err error) {
		if err != nil {
			answer(w, http.StatusConflict, failure{err.Error()})
			return
		}
		answer(w, http.StatusOK, s.source.Status())
	}
	mux.HandleFunc("POST "+recoverPath, func(w http.ResponseWriter, _ *http.Request) {
		// Don't use the request's context: a recovery must finish even if the client disconnects.
		done(w, s.source.Recover(s.ctx))
	})
	mux.HandleFunc("POST "+pausePath, func(w http.ResponseWriter, _ *http.Request) {
		err := s.source.CanPause()
		if err == nil {
			s.source.Pause()
		}
		done(w, err)
	})
	mux.HandleFunc("POST "+readmitPath+"{peer}", func(w http.ResponseWriter, r *http.Request) {
		done(w, s.source.Readmit(s.ctx, r.PathValue("peer")))
	})
	return mux
}

func answer(w http.ResponseWriter, code int, what any) {
	text, err := json.Marshal(what)
	if err != nil {
		code, text = http.StatusInternalServerError, []byte(`{"error":"can't encode the answer as JSON"}`)
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	w.Write(append(text, '\n')) // fails only if the client is gone
}
