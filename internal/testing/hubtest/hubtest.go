// Package hubtest is Hugging Face's hub on loopback. As there, weights are redirected to another server.
package hubtest

import (
	"bytes"
	"crypto/sha1"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

// Token is the token that New puts into the environment.
const Token = "hf_only_for_the_hub"

// Hub serves models. Set Meddle before the requests that it is for.
type Hub struct {
	Cache string // the folder that the environment names
	// Meddle sees each request to either server first, and reports whether it has answered. content is the requested
	// file's, or nil.
	Meddle func(w http.ResponseWriter, r *http.Request, content []byte) bool

	t          testing.TB
	hub, store *httptest.Server

	mu       sync.Mutex
	main     map[string]string            // commits by model
	files    map[string]map[string][]byte // by commit and name
	sent     map[string]int
	requests int
}

// New starts a hub, and points the environment to it and to an empty cache.
func New(t testing.TB) *Hub {
	h := &Hub{Cache: t.TempDir(), t: t, main: map[string]string{}, files: map[string]map[string][]byte{},
		sent: map[string]int{}}
	h.hub, h.store = httptest.NewServer(h), httptest.NewServer(h)
	t.Cleanup(h.hub.Close)
	t.Cleanup(h.store.Close)
	for name, value := range map[string]string{"HF_ENDPOINT": h.hub.URL, "HF_HUB_CACHE": h.Cache, "HF_HOME": t.TempDir(),
		"HF_TOKEN": Token, "HF_HUB_OFFLINE": "0"} {
		t.Setenv(name, value)
	}
	return h
}

// Put makes files the newest revision of a model, and returns its commit.
func (h *Hub) Put(model string, files map[string][]byte) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	commit := fmt.Sprintf("%x", sha1.Sum(fmt.Append(nil, model, len(h.files))))
	h.main[model], h.files[commit] = commit, maps.Clone(files)
	return commit
}

// PutFolder is Put for the files of a folder.
func (h *Hub) PutFolder(model, dir string) string {
	files := map[string][]byte{}
	entries, err := os.ReadDir(dir)
	for i := 0; err == nil && i < len(entries); i++ {
		if !entries[i].IsDir() { // Hugging Face's tool leaves a .cache
			files[entries[i].Name()], err = os.ReadFile(filepath.Join(dir, entries[i].Name()))
		}
	}
	if err != nil {
		h.t.Fatal(err)
	}
	return h.Put(model, files)
}

// Sent returns the bytes sent of each file, and the number of requests, since the last call.
func (h *Hub) Sent() (sent map[string]int, requests int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	sent, requests = h.sent, h.requests
	h.sent, h.requests = map[string]int{}, 0
	return sent, requests
}

// ServeHTTP implements http.Handler for both servers.
func (h *Hub) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	atStore := "http://"+r.Host == h.store.URL
	if atStore && strings.Contains(fmt.Sprint(r.Header, r.URL), Token) {
		h.t.Errorf("the token has reached another server with %s", r.URL)
	}
	model, rest, isFile := strings.Cut(r.URL.Path[1:], "/resolve/")
	if !isFile {
		model, rest, _ = strings.Cut(strings.TrimPrefix(model, "api/models/"), "/revision/")
	}
	commit, name, _ := strings.Cut(rest, "/")
	h.mu.Lock()
	if h.requests++; commit == "main" {
		commit = h.main[model]
	}
	known, files := h.main[model] != "", h.files[commit]
	h.mu.Unlock()
	content := files[name]
	w = counting{w, h, r}
	w.Header().Set("X-Repo-Commit", commit)
	refuse := func(status int, code string) {
		w.Header().Set("X-Error-Code", code)
		w.WriteHeader(status)
	}
	switch {
	case h.Meddle != nil && h.Meddle(w, r, content):
	case !known:
		refuse(http.StatusUnauthorized, "RepoNotFound")
	case files == nil:
		refuse(http.StatusNotFound, "RevisionNotFound")
	case !isFile:
		var siblings []map[string]string
		for _, name := range slices.Sorted(maps.Keys(files)) {
			siblings = append(siblings, map[string]string{"rfilename": name})
		}
		json.NewEncoder(w.(counting).ResponseWriter).Encode(map[string]any{"id": model, "sha": commit, "siblings": siblings})
	case content == nil:
		refuse(http.StatusNotFound, "EntryNotFound")
	case !atStore && path.Ext(name) == ".safetensors":
		w.Header().Set("X-Linked-Etag", fmt.Sprintf(`"%x"`, sha256.Sum256(content)))
		w.Header().Set("X-Linked-Size", fmt.Sprint(len(content)))
		w.Header().Set("Location", h.store.URL+r.URL.Path)
		w.WriteHeader(http.StatusFound)
	default:
		w.Header().Set("Etag", fmt.Sprintf(`"%x"`, sha1.Sum(fmt.Appendf(nil, "blob %d\x00%s", len(content), content))))
		http.ServeContent(w, r, "", time.Time{}, bytes.NewReader(content))
	}
}

type counting struct {
	http.ResponseWriter
	h *Hub
	r *http.Request
}

func (c counting) Unwrap() http.ResponseWriter { return c.ResponseWriter }

func (c counting) Write(p []byte) (int, error) {
	c.h.mu.Lock()
	c.h.sent[path.Base(c.r.URL.Path)] += len(p)
	c.h.mu.Unlock()
	return c.ResponseWriter.Write(p)
}
