//go:build !js

// Package browsertest runs test pages in a headless Chromium and collects their messages.
package browsertest

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"shoal/internal/chromium"
	"shoal/internal/testing/need"
)

// Message is the JSON that a page or worker posts to /said.
type Message struct {
	Log  string          `json:"log,omitempty"`  // a line for the test's log
	Done json.RawMessage `json:"done,omitempty"` // ends the test with this result
	Fail string          `json:"fail,omitempty"` // fails the test with this reason
}

// Page is a test that runs in a browser.
type Page struct {
	Files   map[string]fs.FS        // by path prefix, such as "/" or "/kernel/"
	Handle  map[string]http.Handler // more handlers, by http.ServeMux pattern
	Path    string                  // the page to open, such as "/test.html?x=1"
	Plain   bool                    // without COOP and COEP: no SharedArrayBuffer
	Host    string                  // replaces 127.0.0.1 in the URL, to get an insecure context
	Timeout time.Duration           // the longest silence of the page; 0: 10 minutes
}

// NeedChromium skips the test if Chromium is missing.
func NeedChromium(t testing.TB) {
	t.Helper()
	if _, err := chromium.Find(); err != nil {
		need.Skip(t, "chromium", err)
	}
}

// NeedNode is like NeedChromium, and returns the path of Node.
func NeedNode(t testing.TB) string {
	t.Helper()
	return need.Program(t, "node")
}

// Run opens the page and returns its result. It calls NeedChromium first.
func (p Page) Run(t testing.TB) json.RawMessage {
	t.Helper()
	NeedChromium(t)
	said := make(chan Message, 64)
	server := p.serve(t, said)
	defer server.Close()
	url := server.URL
	if p.Host != "" {
		url = strings.Replace(url, "127.0.0.1", p.Host, 1)
	}
	b, err := chromium.Start(chromium.Options{URL: url + p.Path})
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	limit := p.Timeout
	if limit == 0 {
		limit = 10 * time.Minute // only against a hang: beside other tests, a browser may get a twentieth of a core
	}
	timer := time.NewTimer(limit)
	defer timer.Stop()
	for {
		select {
		case m := <-said:
			timer.Reset(limit)
			if m.Log != "" {
				t.Log(m.Log)
			}
			if m.Fail != "" {
				t.Fatalf("the page says: %s", m.Fail)
			}
			if m.Done != nil {
				return m.Done
			}
		case <-b.Exited():
			t.Fatal("the browser has ended")
		case <-timer.C:
			t.Fatalf("nothing more from the page after %v", limit)
		}
	}
}

func (p Page) serve(t testing.TB, said chan<- Message) *httptest.Server {
	t.Helper()
	mux := http.NewServeMux()
	for prefix, files := range p.Files {
		mux.Handle(prefix, http.StripPrefix(strings.TrimSuffix(prefix, "/"), http.FileServerFS(files)))
	}
	for pattern, h := range p.Handle {
		mux.Handle(pattern, h)
	}
	mux.HandleFunc("POST /said", func(w http.ResponseWriter, r *http.Request) {
		var m Message
		if err := json.NewDecoder(io.LimitReader(r.Body, 64<<20)).Decode(&m); err != nil {
			m = Message{Fail: fmt.Sprintf("something unreadable: %v", err)}
		}
		select {
		case said <- m:
		case <-r.Context().Done():
		}
	})
	h := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !p.Plain {
			w.Header().Set("Cross-Origin-Opener-Policy", "same-origin")
			w.Header().Set("Cross-Origin-Embedder-Policy", "require-corp")
		}
		w.Header().Set("Cache-Control", "no-store")
		mux.ServeHTTP(w, r)
	})
	if p.Host == "" {
		return httptest.NewServer(h)
	}
	return anywhere(t, h)
}

// anywhere starts a server on all addresses. Its URL uses 127.0.0.1.
func anywhere(t testing.TB, h http.Handler) *httptest.Server {
	t.Helper()
	s := httptest.NewUnstartedServer(h)
	l, err := net.Listen("tcp", "0.0.0.0:0")
	if err != nil {
		t.Fatal(err)
	}
	s.Listener.Close()
	s.Listener = l
	s.Start()
	s.URL = fmt.Sprintf("http://127.0.0.1:%s", s.URL[strings.LastIndexByte(s.URL, ':')+1:])
	return s
}

// Build compiles a package, or its tests, for js/wasm. It returns a temporary folder that holds main.wasm and Go's
// wasm_exec.js.
func Build(t testing.TB, pkg string, test bool) string {
	t.Helper()
	dir := t.TempDir()
	args := []string{"build"}
	if test {
		args = []string{"test", "-c"}
	}
	// The browser's peer is built with -trimpath. Without it, all dependencies would be compiled a second time.
	args = append(args, "-trimpath", "-o", filepath.Join(dir, "main.wasm"), pkg)
	cmd := exec.Command("go", args...)
	cmd.Env = append(os.Environ(), "GOOS=js", "GOARCH=wasm")
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("go %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	root, err := exec.Command("go", "env", "GOROOT").Output()
	if err != nil {
		t.Fatal(err)
	}
	js, err := os.ReadFile(filepath.Join(strings.TrimSpace(string(root)), "lib", "wasm", "wasm_exec.js"))
	if err = errors.Join(err, os.WriteFile(filepath.Join(dir, "wasm_exec.js"), js, 0o644)); err != nil {
		t.Fatal(err)
	}
	return dir
}
