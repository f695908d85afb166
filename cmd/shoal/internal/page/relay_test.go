//go:build !js

package page

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"shoal"
	"shoal/internal/testing/need"
	"shoal/internal/version"
	"shoal/peer"
	"shoal/report"
)

const relayToken = "k7qm-3xra-6d2f-ab4c"

// testRelay is a Relay that clients reach without a network, and so inside a synctest bubble.
type testRelay struct {
	*Relay
	t       *testing.T
	carried atomic.Int64

	mu      sync.Mutex
	notices []string // of the relay and of all posters
}

func newTestRelay(t *testing.T, dir string) *testRelay {
	t.Helper()
	r := &testRelay{t: t}
	var err error
	if r.Relay, err = NewRelay(handler(t), relayToken, dir, r.note); err != nil {
		t.Fatal(err)
	}
	r.Carry = func(_ context.Context, n int) error {
		r.carried.Add(int64(n))
		return nil
	}
	return r
}

func (r *testRelay) note(text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.notices = append(r.notices, text)
}

func (r *testRelay) RoundTrip(q *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	r.ServeHTTP(w, q)
	return w.Result(), nil
}

// poster returns the poster of a run with that secret, which is at a step.
func (r *testRelay) poster(secret string, step int) *Poster {
	l := peer.Link{Peer: "12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN", Run: "run", Secret: secret,
		Token: relayToken}
	private := &report.Previews{Private: true, Items: []report.Preview{{Prompt: "from the data"}}}
	run := new(Run)
	run.Follow(func() shoal.About {
		return shoal.About{Link: l.String(), Status: shoal.Status{About: "harbor logs", Step: step, Previews: private}}
	})
	return &Poster{Run: run, Page: "https://relay.example/", Notice: r.note, client: &http.Client{Transport: r},
		Links: []peer.Link{l, l.For(peer.Volunteer), l.For(peer.Watcher)}}
}

// sealedFor returns what the relay serves to one who knows a secret, or nil.
func (r *testRelay) sealedFor(secret string) *sealed {
	var got struct{ Sealed *sealed }
	json.NewDecoder(get(r, "GET", "/run.json", "Authorization", Authorization(secret)).Body).Decode(&got)
	return got.Sealed
}

// seen returns the state that one who knows a secret can open.
func (r *testRelay) seen(secret string) (s state) {
	r.t.Helper()
	got := r.sealedFor(secret)
	if got == nil {
		r.t.Fatalf("the relay shows nothing for %s", secret)
	}
	link, text, err := got.open(secret)
	if err = errors.Join(err, json.Unmarshal(text, &s)); err != nil {
		r.t.Fatal(err)
	}
	s.Link = link
	return s
}

func (r *testRelay) put(p *post) (int, string) {
	data, _ := json.Marshal(p)
	return r.putRaw(data)
}

func (r *testRelay) putRaw(data []byte) (int, string) {
	q := httptest.NewRequest("PUT", "/run.json", bytes.NewReader(data))
	q.Header.Set("Authorization", Authorization(relayToken))
	answer, _ := r.RoundTrip(q)
	return answer.StatusCode, body(r.t, answer)
}

// pass lets the bubble's time go by.
func pass(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// Each role sees its own state while the run goes on. Afterwards all see the watchers', also after a restart, and the
// relay has nothing else.
func TestRelayKeepsOnlyPublicState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		r := newTestRelay(t, dir)
		p := r.poster("secret", 7)
		stop := p.Start()
		pass(2 * liveTime)
		for _, l := range p.Links {
			for _, secret := range []string{l.Code(), l.Secret} {
				s, helps := r.seen(secret), l.Role != peer.Watcher
				if s.Role != l.Role.String() || (s.Link == l.String()) != helps || len(s.Status.Previews.Items) > 0 != helps {
					t.Errorf("a %v sees %+v", l.Role, s)
				}
			}
		}
		members := p.Links[0].Code()
		if _, _, err := r.sealedFor(members).open(p.Links[1].Code()); err == nil {
			t.Error("the volunteers' code opens the members' state")
		}
		if link, err := r.sealedFor(members).link(members); link != p.Links[0].String() {
			t.Errorf("the link is %q: %v", link, err)
		}
		p.Run.End(&shoal.Report{StateHash: "abc"}, nil)
		stop()

		again := newTestRelay(t, dir)
		pass(liveTime + time.Second)
		for _, relay := range []*testRelay{r, again} {
			relay.Tidy()
			for _, l := range p.Links {
				s := relay.seen(l.Code())
				if s.Role != "watcher" || s.Link != "" || len(s.Status.Previews.Items) > 0 || s.Result.StateHash != "abc" {
					t.Errorf("after the end, a %v sees %+v", l.Role, s)
				}
			}
			if _, err := relay.sealedFor(members).link(members); err == nil || errors.Is(err, ErrNoRun) {
				t.Errorf("joining a finished run: %v", err)
			}
			if len(relay.notices) > 0 || relay.runs[entryID(postKey(p.Links[0]))].live != nil {
				t.Errorf("the relay still has the helpers' states, or there are notices: %q", relay.notices)
			}
		}
		files, _ := filepath.Glob(filepath.Join(dir, "*"))
		kept, err := os.ReadFile(files[0])
		for _, secret := range []string{"harbor", members, p.Links[2].Code(), postKey(p.Links[0])} {
			if err != nil || len(files) != 1 || bytes.Contains(kept, []byte(secret)) {
				t.Errorf("%q: %v; %q is in %s", files, err, secret, kept)
			}
		}

		pass(KeepDays * 24 * time.Hour)
		n := again.Tidy()
		if files, _ = filepath.Glob(filepath.Join(dir, "*")); n > 0 || len(files) > 0 || again.sealedFor(members) != nil {
			t.Errorf("after %d days the relay has %d runs in %q", KeepDays, n, files)
		}
	})
}

func TestRelayKeepsNothingWithoutToken(t *testing.T) {
	dir := t.TempDir()
	r := newTestRelay(t, dir)
	p := r.poster("secret", 1)
	p.Links[0].Token = "another"
	p.Start()()
	files, _ := os.ReadDir(dir)
	if r.Tidy() > 0 || len(files) > 0 || r.sealedFor(p.Links[0].Code()) != nil {
		t.Errorf("the relay has kept a run: %v", files)
	}
	if len(r.notices) == 0 || !strings.Contains(r.notices[0], "doesn't accept this token") {
		t.Errorf("the user is told %q", r.notices)
	}
}

// A volunteer has the token and two of the codes, but can't replace the run's state.
func TestOnlyMembersPost(t *testing.T) {
	r := newTestRelay(t, t.TempDir())
	p := r.poster("secret", 1)
	p.Start()()
	if code, text := r.put(sealRun(r.poster("", 2).Run.State, p.Links[1:])); code != http.StatusForbidden {
		t.Errorf("%d %s", code, text)
	}
	if s := r.seen(p.Links[2].Code()); s.Status.Step != 1 {
		t.Errorf("watchers see step %d", s.Status.Step)
	}
}

func TestMemberStandsIn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTestRelay(t, t.TempDir())
		starter, other := r.poster("secret", 1), r.poster("secret", 2)
		starter.Title, other.Stands = "harbor logs", func() bool { return true }
		leave := starter.Start()
		defer other.Start()()
		for want := range 2 {
			pass(time.Minute)
			if s := r.seen("secret"); s.Status.Step != want+1 || r.title(previewID(entryID(postKey(other.Links[0])))) == "" {
				t.Errorf("the state is that of peer %d, want %d and the starter's title", s.Status.Step, want+1)
			}
			if want == 0 {
				leave()
			}
		}
	})
}

func TestRelayLimits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newTestRelay(t, t.TempDir())
		run := func(i int) *post {
			return &post{Key: fmt.Sprint(i), States: map[peer.Role][]byte{peer.Watcher: {1}},
				Doors: map[string]door{Authorization(fmt.Sprint(i)): {Role: peer.Watcher}}}
		}
		want := func(what string, p *post, status int) {
			t.Helper()
			if code, text := r.put(p); code != status {
				t.Fatalf("%s: %d %s", what, code, text)
			}
		}
		for size, status := range map[int]int{MaxState: 200, MaxState + 1: 413, 2 * maxPost: 413} {
			p := run(0)
			p.States[peer.Watcher] = make([]byte, size)
			want(fmt.Sprint(size, " bytes"), p, status)
		}
		for i := 1; i < MaxRuns; i++ {
			pass(time.Millisecond)
			want("within the limit", run(i), 200)
		}
		want("while all runs go on", run(MaxRuns), 507)
		pass(liveTime)
		want("a run that is there", run(0), 200)
		want("when the others are silent", run(MaxRuns), 200)
		if len(r.runs) != MaxRuns || r.sealedFor("0") == nil || r.sealedFor("1") != nil {
			t.Errorf("%d runs; the one that was silent for the longest should have gone", len(r.runs))
		}
	})
}

func TestMismatchIsNamed(t *testing.T) {
	r := newTestRelay(t, t.TempDir())
	p := r.poster("secret", 1)
	m := sealRun(p.Run.State, p.Links)
	m.Version = "v9.9.9\x1b[2J"
	r.put(m)
	p.greet(receipt{Version: m.Version})
	for _, note := range []string{r.sealedFor("secret").Note, r.notices[0]} {
		if !strings.Contains(note, "Shoal v9.9.9") || !strings.Contains(note, "Shoal "+version.Version) ||
			strings.Contains(note, "\x1b") {
			t.Errorf("the note is %q", note)
		}
	}
	if len(r.notices) != 2 || !strings.Contains(r.notices[1], "watch but not join") {
		t.Errorf("a relay without the browser's peer: %q", r.notices)
	}
}

// A link's preview has the title only if the run has asked, only at its own address, and only as text.
func TestPreviewAtRelay(t *testing.T) {
	r := newTestRelay(t, t.TempDir())
	usual := body(t, get(r, "GET", "/"))
	p := r.poster("secret", 1)
	p.Title = "\"><script>alert(1)</script>\x1b[2J & logs"
	titled := p.Address()
	p.Start()()
	const want = `content="&#34;&gt;&lt;script&gt;alert(1)&lt;/script&gt; [2J &amp; logs">`
	for _, address := range []string{titled, titled + "=&from=chat"} {
		if got := body(t, get(r, "GET", address)); !strings.Contains(got, want) || strings.Contains(got, "<script>alert") {
			t.Errorf("%s has no %s:\n%s", address, want, got)
		}
	}
	same := func(address string) {
		t.Helper()
		if got := body(t, get(r, "GET", address)); got != usual {
			t.Errorf("%s is not the usual page:\n%s", address, got)
		}
	}
	same(p.Page)
	same(p.Page + "?00000000")
	p.Title = ""
	p.Start()()
	if same(titled); p.Address() != p.Page {
		t.Errorf("without a title, the address is %s", p.Address())
	}
}

// Damaged posts never panic or get past the limits, and damaged states never open.
func TestDamagedPosts(t *testing.T) {
	r := newTestRelay(t, t.TempDir())
	p := r.poster("secret", 1)
	good, _ := json.Marshal(sealRun(p.Run.State, p.Links))
	want := string(p.Run.State(peer.Watcher))
	watcher, random := p.Links[2].Code(), rand.New(rand.NewPCG(46, 1))
	for i := range 300 {
		data := bytes.Clone(good)
		data[random.IntN(len(data))] = byte(' ' + random.IntN(95))
		if i%10 == 0 {
			data = data[:random.IntN(len(data))]
		}
		if code, text := r.putRaw(data); code != 200 && code != 400 && code != 403 {
			t.Fatalf("post %d: %d %s", i, code, text)
		}
		if s := r.sealedFor(watcher); s != nil {
			if _, text, err := s.open(watcher); err == nil && string(text) != want {
				t.Fatalf("post %d opens as %s", i, text)
			}
		}
	}
}

// The page's module opens what a member has sealed.
func TestSealedInJavaScript(t *testing.T) {
	node := need.Program(t, "node")
	r := newTestRelay(t, t.TempDir())
	p := r.poster("secret", 7)
	m := sealRun(p.Run.State, p.Links)
	m.Version = "v9.9.9"
	r.put(m)
	code := p.Links[1].Code()
	live := r.sealedFor(code)
	r.byDoor[Authorization(code)].live = nil
	input, _ := json.Marshal([][]any{{live, code}, {r.sealedFor(code), code}, {live, "another"}})
	cmd := exec.Command(node, "--input-type=module", "-e", `
		globalThis.crypto ??= (await import('node:crypto')).webcrypto;
		const { openSealed } = await import('./relay.mjs');
		for (const [sealed, secret] of JSON.parse(process.argv[1]))
			console.log(await openSealed(sealed, secret).then(
				(s) => [s.role, s.status.step, s.link, s.ended, s.note].join('|'), (e) => e.message));`, string(input))
	cmd.Dir = "../../../../wasm/web/page"
	out, err := cmd.CombinedOutput()
	for _, want := range []string{"volunteer|7|" + p.Links[1].String() + "||The relay and its page are Shoal",
		"watcher|7||paused|The run was last heard from on", "open with this link"} {
		if err != nil || !strings.Contains(string(out), want) {
			t.Errorf("%v: no %q in\n%s", err, want, out)
		}
	}
}
