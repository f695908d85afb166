//go:build !js

package page

import (
	"archive/zip"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"shoal"
	"shoal/peer"
	"shoal/report"
)

var member = peer.Link{Peer: "12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN", Run: "run", Secret: "secret"}

// shown returns a handler that shows a run to all roles.
func shown(t *testing.T) (*Handler, *Run) {
	h, run := handler(t), new(Run)
	private := &report.Previews{Private: true, Items: []report.Preview{{Prompt: "from the data"}}}
	run.Follow(func() shoal.About { return shoal.About{Link: member.String(), Status: shoal.Status{Previews: private}} })
	h.Show(run, member, member.For(peer.Volunteer), member.For(peer.Watcher))
	return h, run
}

func stateFor(t *testing.T, h *Handler, role peer.Role, path string) (s state) {
	t.Helper()
	r := get(h, "GET", path, "Authorization", Authorization(member.For(role).Code()))
	if err := json.NewDecoder(r.Body).Decode(&s); err != nil || r.StatusCode != http.StatusOK ||
		r.Header.Get("Cache-Control") != "no-store" {
		t.Fatalf("a %v gets %d, %v", role, r.StatusCode, err)
	}
	return s
}

func TestRun(t *testing.T) {
	early := get(handler(t), "GET", "/run.json", "Authorization", Authorization(""))
	if early.StatusCode != http.StatusServiceUnavailable || new(Run).State(peer.Member) != nil {
		t.Errorf("before the run: %d", early.StatusCode)
	}
	h, run := shown(t)
	for _, wrong := range []string{"", "Shoal", "Shoal " + strings.Repeat("0", 64), "secret", Authorization("other")} {
		r := get(h, "GET", "/run.json", "Authorization", wrong)
		if text := body(t, r); r.StatusCode != http.StatusUnauthorized || strings.Contains(text, "status") {
			t.Errorf("%q: %d %s", wrong, r.StatusCode, text)
		}
	}
	run.SetAddress("http://10.0.0.1/")
	for role, link := range []string{member.String(), member.For(peer.Volunteer).String(), ""} {
		s := stateFor(t, h, peer.Role(role), "/run.json")
		if s.Link != link || s.Watch != member.For(peer.Watcher).Code() || s.Role != peer.Role(role).String() ||
			(s.Address != "") != (role == 0) || (len(s.Status.Previews.Items) > 0) != (link != "") {
			t.Errorf("a %v gets %+v", peer.Role(role), s)
		}
	}
}

func TestHowRunsEnd(t *testing.T) {
	for _, c := range []struct {
		report *shoal.Report
		err    error
		want   string
	}{
		{&shoal.Report{StateHash: "ab"}, nil, "finished"},
		{&shoal.Report{}, &shoal.PausedError{}, "paused"},
		{&shoal.Report{}, &shoal.PausedError{Left: true}, ""},
		{nil, errors.New("this peer has failed"), ""},
	} {
		h, run := shown(t)
		run.End(c.report, c.err)
		if s := stateFor(t, h, peer.Watcher, "/run.json"); s.Ended != c.want || (s.Result != nil) != (c.want == "finished") {
			t.Errorf("after %v: %q, %v", c.err, s.Ended, s.Result)
		}
	}
}

// A relay serves the files of many runs, and none's state.
func TestServeFilesTellsNothing(t *testing.T) {
	h, _ := shown(t)
	h.Publish("private")
	files := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { h.ServeFiles(w, r, "") })
	r := get(files, "GET", "/run.json", "Authorization", Authorization(member.Secret))
	if page := get(files, "GET", "/"); r.StatusCode != http.StatusNotFound || strings.Contains(body(t, page), "private") ||
		page.Header.Get("Content-Security-Policy") != policy {
		t.Errorf("run.json: %d, the page's headers: %v", r.StatusCode, page.Header)
	}
}

func TestLinkPreview(t *testing.T) {
	h, _ := shown(t)
	if got := body(t, get(h, "GET", "/")); !strings.Contains(got, `<meta property="og:title" content="A Shoal run">`) {
		t.Errorf("unasked: %s", got)
	}
	h.Publish("\"><script>alert(1)</script>\x1b[2J\n")
	got := body(t, get(h, "GET", "/"))
	if !strings.Contains(got, `og:title" content="&#34;&gt;&lt;script&gt;alert(1)`) || strings.Contains(got, "\x1b") {
		t.Errorf("asked: %s", got)
	}
}

func modelFolder(t *testing.T) string {
	dir := t.TempDir()
	for _, name := range []string{"adapter_config.json", "adapter_model.safetensors", "run.yaml", "links"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(name), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func TestOnlyMembersSaveOnlyTheModel(t *testing.T) {
	h, run := shown(t)
	run.OfferModel(modelFolder(t), "tuned")
	for _, role := range []peer.Role{peer.Volunteer, peer.Watcher} {
		if s := stateFor(t, h, role, "/run.json?unsaved"); s.Model != nil || run.ModelWanted() {
			t.Errorf("a %v is offered %+v", role, s.Model)
		}
	}
	if r := get(h, "GET", "/model/"); r.StatusCode != http.StatusNotFound {
		t.Errorf("without the address: %d", r.StatusCode)
	}
	model := stateFor(t, h, peer.Member, "/run.json").Model
	text := body(t, get(h, "GET", "/"+model.URL))
	z, err := zip.NewReader(strings.NewReader(text), int64(len(text)))
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	var size int64
	for _, f := range z.File {
		names, size = append(names, f.Name), size+int64(f.UncompressedSize64)
	}
	if !slices.Equal(names, []string{"tuned/adapter_config.json", "tuned/adapter_model.safetensors"}) ||
		size != model.Bytes || !model.Adapter {
		t.Errorf("%+v has %q in %d bytes", model, names, size)
	}
}

// After the run, the server waits for one more poll, but only if a page is watching. It waits longer for a member's.
func TestLinger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h, run := shown(t)
		look := func(path, secret string) {
			r := httptest.NewRequest("GET", path, nil)
			r.Header.Set("Authorization", Authorization(secret))
			h.ServeHTTP(httptest.NewRecorder(), r)
		}
		takes := func(ctx context.Context, wait func(context.Context), what string, want time.Duration) {
			t.Helper()
			begun := time.Now()
			if wait(ctx); time.Since(begun) != want {
				t.Errorf("%s: it waits for %v, want %v", what, time.Since(begun), want)
			}
		}
		takes(t.Context(), h.Linger, "nobody has looked", 0)
		look("/run.json", "another word")
		takes(t.Context(), h.Linger, "a stranger has looked", 0)
		look("/run.json", member.Secret)
		takes(t.Context(), h.Linger, "a page looks", lingerTime)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		takes(ctx, h.Linger, "a page looks, and the user ends it", time.Second)
		<-time.After(openTime)
		takes(t.Context(), h.Linger, "a page has looked long ago", 0)

		look("/run.json?unsaved", member.Secret)
		takes(t.Context(), run.AwaitSaves, "there is no model", 0)
		run.OfferModel(modelFolder(t), "tuned")
		takes(t.Context(), run.AwaitSaves, "a member has closed the page", openTime+time.Second)
		look("/run.json?unsaved", member.Secret)
		open := make(chan struct{})
		go func() {
			defer close(open)
			for range SaveTime / lingerTime {
				<-time.After(lingerTime)
				look("/run.json?unsaved", member.Secret)
			}
		}()
		takes(t.Context(), run.AwaitSaves, "a member keeps the page open", SaveTime)
		<-open
	})
}
