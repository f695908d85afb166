//go:build !js

package hub

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"shoal/internal/testing/hubtest"
	"shoal/internal/testing/reftest"
	"shoal/internal/work"
)

const model, config, weights = "owner/tiny", "config.json", "model.safetensors"

func serve(t *testing.T) (*hubtest.Hub, map[string][]byte) {
	files := map[string][]byte{config: []byte("{}"), weights: make([]byte, 100_000), "big.onnx": []byte("unused")}
	rand.NewChaCha8([32]byte{1}).Read(files[weights])
	h := hubtest.New(t)
	h.Put(model, files)
	return h, files
}

func quick() *Client {
	c := FromEnv(nil)
	c.pause = time.Microsecond
	return c
}

func fetch(ctx context.Context, c *Client, name string) (dir string, err error) {
	s, err := c.Open(ctx, name)
	if err == nil {
		err = s.Fetch(ctx, config, weights, "absent.json")
	}
	if err != nil {
		return "", err
	}
	s.Keep()
	return s.Dir(), nil
}

func mustFetch(t *testing.T, c *Client, name string, want map[string][]byte) string {
	t.Helper()
	dir, err := fetch(t.Context(), c, name)
	for _, name := range []string{config, weights} {
		if got, _ := os.ReadFile(filepath.Join(dir, name)); err != nil || !bytes.Equal(got, want[name]) {
			t.Errorf("%s has %d bytes or wrong ones: %v", name, len(got), err)
		}
	}
	return dir
}

func wantSent(t *testing.T, h *hubtest.Hub, want map[string]int) (requests int) {
	t.Helper()
	got, requests := h.Sent()
	if !maps.Equal(got, want) {
		t.Errorf("the hub has sent %v, want %v", got, want)
	}
	return requests
}

func TestDamagedCache(t *testing.T) {
	h, files := serve(t)
	path := filepath.Join(mustFetch(t, quick(), model, files), weights)
	h.Sent()
	for _, content := range [][]byte{make([]byte, len(files[weights])), files[weights][:9]} {
		if err := cmp.Or(os.WriteFile(path, content, 0o600), os.Chtimes(path, time.Time{}, time.Unix(9, 0))); err != nil {
			t.Fatal(err)
		}
		offline := quick()
		offline.offline = true
		if _, err := fetch(t.Context(), offline, model); err == nil || !strings.Contains(err.Error(), "its checksum") {
			t.Errorf("without the hub: %v", err)
		}
		mustFetch(t, quick(), model, files)
		wantSent(t, h, map[string]int{weights: len(files[weights])})
	}
}

// ofWeights reports whether r is the last request for the weights' content.
func ofWeights(r *http.Request) bool {
	return r.Method == http.MethodGet && strings.HasSuffix(r.URL.Path, weights) && r.Header.Get("Authorization") == ""
}

// sendPart sends n bytes from where r asks, of an answer that promises all.
func sendPart(w http.ResponseWriter, r *http.Request, content []byte, n int) {
	from := 0
	fmt.Sscanf(r.Header.Get("Range"), "bytes=%d-", &from)
	w.Header().Set("Content-Length", fmt.Sprint(len(content)-from))
	w.WriteHeader(http.StatusPartialContent)
	w.Write(content[from:min(len(content), from+n)])
	http.NewResponseController(w).Flush()
}

func TestNothingIsFetchedTwice(t *testing.T) {
	h, files := serve(t)
	var all sync.WaitGroup
	for range 4 {
		all.Go(func() { mustFetch(t, quick(), model, files) })
	}
	all.Wait()
	wantSent(t, h, map[string]int{config: 2, weights: 100_000})
	first := mustFetch(t, quick(), model, files)
	h.Sent()
	if mustFetch(t, quick(), model+"@"+filepath.Base(first), files); wantSent(t, h, nil) > 0 {
		t.Error("the hub was asked about a commit that is complete")
	}
	files[config] = []byte("{ }")
	h.Put(model, files)
	if mustFetch(t, quick(), model, files) == first {
		t.Error("the new revision has the old folder")
	}
	wantSent(t, h, map[string]int{config: 3})
}

func TestCutsAreResumed(t *testing.T) {
	for seed := range uint64(20) {
		h, files := serve(t)
		var mu sync.Mutex
		random := rand.New(rand.NewPCG(seed, 0))
		h.Meddle = func(w http.ResponseWriter, r *http.Request, content []byte) bool {
			mu.Lock()
			defer mu.Unlock()
			if ofWeights(r) {
				sendPart(w, r, content, 1+random.IntN(20_000))
			}
			return ofWeights(r)
		}
		mustFetch(t, quick(), model, files)
		wantSent(t, h, map[string]int{config: 2, weights: 100_000})
	}
}

func TestTheNextStartResumes(t *testing.T) {
	h, files := serve(t)
	var silent atomic.Bool
	h.Meddle = func(w http.ResponseWriter, r *http.Request, content []byte) bool {
		if !silent.Load() || !ofWeights(r) {
			return false
		}
		sendPart(w, r, content, 30_000)
		<-r.Context().Done()
		return true
	}
	silent.Store(true)
	ctx, stop := context.WithCancel(t.Context())
	_, err := fetch(work.With(ctx, func(_ string, done, _ int64) {
		if done == 30_002 {
			stop()
		}
	}), quick(), model)
	if err == nil {
		t.Fatal("an interrupted download has succeeded")
	}
	c := quick()
	c.silence = 300 * time.Millisecond // each part now ends in a silence
	mustFetch(t, c, model, files)
	if sent, _ := h.Sent(); sent[config] != 2 || sent[weights] < 100_000 || sent[weights] > 130_000 {
		t.Errorf("the hub has sent %v", sent) // a busy machine may miss one part
	}
}

func TestFaultsOfTheHub(t *testing.T) {
	status := func(code int, header ...string) func(http.ResponseWriter, *http.Request, []byte) bool {
		return func(w http.ResponseWriter, _ *http.Request, _ []byte) bool {
			for i := 0; i < len(header); i += 2 {
				w.Header().Set(header[i], header[i+1])
			}
			w.WriteHeader(code)
			return true
		}
	}
	wrongByte := func(name string) func(http.ResponseWriter, *http.Request, []byte) bool {
		return func(w http.ResponseWriter, r *http.Request, content []byte) bool {
			if r.Method != http.MethodGet || !strings.HasSuffix(r.URL.Path, name) {
				return false
			}
			w.Write(append([]byte{^content[0]}, content[1:]...))
			return true
		}
	}
	for name, c := range map[string]struct {
		fault  func(http.ResponseWriter, *http.Request, []byte) bool
		passes bool   // if it happens only once
		want   string // if it happens always
	}{
		"rate limit":    {status(429), true, "try again later; HF_TOKEN"},
		"long limit":    {status(429, "RateLimit", `"api";r=0;t=3600`), false, "try again later"},
		"server error":  {status(503), true, "status 503"},
		"gated":         {status(403, "X-Error-Code", "GatedRepo"), false, "accept its terms at http"},
		"redirect loop": {status(307, "Location", "/again"), false, "too many redirects"},
		"login page":    {status(200), false, "check HF_ENDPOINT"},
		"wrong weights": {wrongByte(weights), true, weights + ": what arrived doesn't match"},
		"wrong config":  {wrongByte(config), true, config + ": what arrived doesn't match"},
		"commit outside": {func(w http.ResponseWriter, _ *http.Request, _ []byte) bool {
			fmt.Fprint(w, `{"sha": "../../../outside"}`)
			return true
		}, false, "doesn't describe that model"},
		"blob outside": {func(w http.ResponseWriter, r *http.Request, _ []byte) bool {
			return r.Method == http.MethodHead && status(200, "Etag", "../../../outside", "Content-Length", "2")(w, r, nil)
		}, false, "without a checksum"},
	} {
		t.Run(name, func(t *testing.T) {
			h, files := serve(t)
			var left atomic.Int32
			var one sync.Mutex // the client may ask again before a fault is counted
			h.Meddle = func(w http.ResponseWriter, r *http.Request, content []byte) bool {
				one.Lock()
				defer one.Unlock()
				return left.Load() > 0 && c.fault(w, r, content) && left.Add(-1) >= 0
			}
			left.Store(1000)
			if _, err := fetch(t.Context(), quick(), model); err == nil || !strings.Contains(err.Error(), c.want) ||
				strings.Contains(err.Error(), hubtest.Token) {
				t.Errorf("got %v, want %s", err, c.want)
			}
			if kept, _ := fs.Glob(os.DirFS(h.Cache), "*/snapshots/*/*"); len(kept) > 0 {
				t.Errorf("the cache has %v", kept)
			}
			one.Lock()
			left.Store(1)
			if one.Unlock(); c.passes {
				mustFetch(t, quick(), model, files)
			}
		})
	}
}

func TestRefusals(t *testing.T) {
	serve(t)
	for name, want := range map[string]string{"owner/other": "check the spelling", model + "@v2": "no revision v2",
		"owner/../x": "not the name", model + "@a/../../b": "not the name", "a--b/c": "not the name"} {
		if _, err := fetch(t.Context(), quick(), name); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %s", name, err, want)
		}
	}
}

// No name, revision or file can lead out of the model's folder.
func TestNamesStayInside(t *testing.T) {
	random, parts := rand.New(rand.NewPCG(1, 2)), []string{"a", "b1", "/", "/", ".", "..", "@", "-", `\`, ":", "\n", "%2f"}
	c, accepted := &Client{Cache: t.TempDir()}, 0
	for range 100_000 {
		name := ""
		for range 1 + random.IntN(8) {
			name += parts[random.IntN(len(parts))]
		}
		if plainFile.MatchString(name) && (filepath.Base(name) != name || !filepath.IsLocal(name)) {
			t.Fatalf("%q passes as a file", name)
		}
		if repo, revision, _ := strings.Cut(name, "@"); valid(name) {
			s := &Snapshot{c: c, repo: repo}
			if accepted++; filepath.Dir(s.path()) != c.Cache || !strings.HasPrefix(s.path("refs", revision), s.path("refs")) {
				t.Fatalf("%q passes as a name", name)
			}
		}
	}
	if accepted < 100 {
		t.Errorf("only %d names were tried", accepted)
	}
}

func TestWithoutTheHub(t *testing.T) {
	h, files := serve(t)
	mustFetch(t, quick(), model, files)
	h.Sent()
	t.Setenv("HF_HUB_OFFLINE", "yes")
	mustFetch(t, quick(), model, files)
	if _, err := fetch(t.Context(), quick(), "owner/other"); err == nil ||
		!strings.Contains(err.Error(), "HF_HUB_OFFLINE") || wantSent(t, h, nil) > 0 {
		t.Errorf("got %v, or the hub was asked", err)
	}
	t.Setenv("HF_HUB_OFFLINE", "")
	h.Meddle = func(http.ResponseWriter, *http.Request, []byte) bool { panic(http.ErrAbortHandler) }
	c, notice := quick(), ""
	c.Notice = func(text string) { notice = text }
	if mustFetch(t, c, model, files); !strings.Contains(notice, "using the cached "+model) {
		t.Errorf("the notice is %q", notice)
	}
}

func TestEnvironment(t *testing.T) {
	h, files := serve(t)
	home := os.Getenv("HF_HOME")
	if err := os.WriteFile(filepath.Join(home, "token"), []byte(hubtest.Token+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"HF_TOKEN", "HF_TOKEN_PATH", "HF_HUB_CACHE", "HUGGINGFACE_HUB_CACHE"} {
		t.Setenv(name, "")
	}
	h.Meddle = func(_ http.ResponseWriter, r *http.Request, _ []byte) bool {
		if got := r.Header.Get("Authorization"); got != "Bearer "+hubtest.Token && !ofWeights(r) {
			t.Errorf("%s came with %q", r.URL, got)
		}
		return false
	}
	if dir := mustFetch(t, quick(), model, files); !strings.HasPrefix(dir, filepath.Join(home, "hub", "models--")) {
		t.Errorf("the model is in %s", dir)
	}
}

func TestReferenceCacheIsShared(t *testing.T) {
	python := func(mode string) []string {
		return strings.Fields(string(reftest.Python(t, "hub_cache.py", mode, model, config, weights)))
	}
	h, files := serve(t)
	theirs := python("online")
	h.Sent()
	for _, offline := range []string{"1", "0"} {
		t.Setenv("HF_HUB_OFFLINE", offline)
		if dir := mustFetch(t, quick(), model, files); dir != filepath.Dir(theirs[0]) {
			t.Errorf("Python's files are %v, and Shoal's folder is %s", theirs, dir)
		}
	}
	wantSent(t, h, nil)

	h, files = serve(t)
	dir := mustFetch(t, quick(), model, files)
	h.Sent()
	for _, mode := range []string{"offline", "online"} {
		if theirs := python(mode); dir != filepath.Dir(theirs[1]) {
			t.Errorf("Python's files are %v, and Shoal's folder is %s", theirs, dir)
		}
	}
	wantSent(t, h, nil)
}
