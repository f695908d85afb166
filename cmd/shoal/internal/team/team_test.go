package team

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"runtime"
	"strings"
	"sync"
	"testing"
	"time"

	"shoal/peer"
)

const someone = "12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN"

func TestMain(m *testing.M) {
	peer.LogTo(slog.DiscardHandler)
	m.Run()
}

// offer returns the announcement of one start of a run.
func offer(run, start string) *Announcement {
	return &Announcement{Link: peer.Link{Peer: someone, Run: run, Secret: "secret"}.String(), Start: start, Name: run}
}

func invite(t *testing.T, dir string, place Place, renew bool) Team {
	t.Helper()
	team, err := Invite(t.Context(), dir, place, renew)
	if err != nil {
		t.Fatal(err)
	}
	return team
}

// announcing starts Announce, and returns its notices.
func announcing(t *testing.T, dir string, a *Announcement) (notices chan string, stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	notices = make(chan string, 100)
	var running sync.WaitGroup
	running.Go(func() { Announce(ctx, dir, func() Announcement { return *a }, func(s string) { notices <- s }, nil) })
	stop = func() { cancel(); running.Wait() }
	t.Cleanup(stop)
	return notices, stop
}

func next(t *testing.T, notices chan string, want string) {
	t.Helper()
	if got := <-notices; !strings.Contains(got, want) {
		t.Fatalf("the notice is %q, want %q in it", got, want)
	}
}

func asks(t *testing.T, l Link, want *Announcement, wantErr error) {
	t.Helper()
	if got, err := Ask(t.Context(), l, nil); !reflect.DeepEqual(got, want) || !errors.Is(err, wantErr) {
		t.Fatalf("got %+v and %v, want %+v and %v", got, err, want, wantErr)
	}
}

var loopback = Place{Listen: "127.0.0.1:0"}

func TestOnlyARunningRunIsAnnounced(t *testing.T) {
	dir, run := t.TempDir(), offer("a", "1")
	link := invite(t, dir, loopback, false).Link()
	asks(t, link, nil, errNoRun)
	notices, stop := announcing(t, dir, run)
	next(t, notices, "can join")
	asks(t, link, run, nil)
	stop()
	asks(t, link, nil, errNoRun)
}

func TestNewLinkEndsTheOld(t *testing.T) {
	dir, run := t.TempDir(), offer("a", "1")
	old := invite(t, dir, loopback, false).Link()
	notices, _ := announcing(t, dir, run)
	next(t, notices, "can join")
	if again := invite(t, dir, Place{}, false).Link(); again.String() != old.String() {
		t.Errorf("the link has changed unasked")
	}
	asks(t, old, run, nil)
	renewed := invite(t, dir, Place{}, true).Link()
	asks(t, old, nil, ErrEnded)
	asks(t, renewed, run, nil)
	renewed.Secret = ""
	asks(t, renewed, nil, ErrEnded)
}

// Another team has the first one's port and even its secret, but not its key.
func TestOtherKeyAtTheOwnersAddress(t *testing.T) {
	first, dir := invite(t, t.TempDir(), loopback, false), t.TempDir()
	other := invite(t, dir, first.Place, false)
	notices, _ := announcing(t, dir, offer("a", "1"))
	next(t, notices, "can join")
	link := first.Link()
	link.Secret = other.Secret
	asks(t, link, nil, errOtherKey)
}

func TestRunsTakeTurns(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for the second run's next look")
	}
	t.Parallel()
	dir, one, two := t.TempDir(), offer("a", "1"), offer("b", "2")
	link := invite(t, dir, loopback, false).Link()
	first, stop := announcing(t, dir, one)
	next(t, first, "can join")
	second, _ := announcing(t, dir, two)
	next(t, second, "busy with another")
	asks(t, link, one, nil)
	stop()
	next(t, second, "can join")
	asks(t, link, two, nil)
}

func TestOnlyTheOwnersSignatureCounts(t *testing.T) {
	var keys [2]*peer.Host
	for i := range keys {
		h, err := peer.New(t.Context(), peer.Config{Listen: onlyDials})
		if err != nil {
			t.Fatal(err)
		}
		defer h.Close()
		keys[i] = h
	}
	owner, run := keys[0].Self(), offer("a", "1")
	read := func(b []byte) (*Announcement, error) { return readAnswer(bytes.NewReader(b), owner, "me") }
	good := sign(keys[0], answer{To: "me", Run: run})
	if got, err := read(good); err != nil || *got != *run {
		t.Fatalf("the owner's answer: %+v, %v", got, err)
	}
	for name, b := range map[string][]byte{
		"another key":              sign(keys[1], answer{To: "me", Run: run}),
		"another key ends it":      sign(keys[1], answer{To: "me", Ended: true}),
		"an answer from last week": sign(keys[0], answer{To: "an earlier asker", Run: run}),
		"no signature":             []byte(`{"answer":"e30="}`),
	} {
		if got, err := read(b); !errors.Is(err, errOtherKey) {
			t.Errorf("%s: %+v, %v", name, got, err)
		}
	}
	for name, a := range map[string]*Announcement{
		"no run": nil, "no link": {}, "too long": {Link: run.Link, About: strings.Repeat("a", maxMessage)},
	} {
		if got, err := read(sign(keys[0], answer{To: "me", Run: a})); err == nil {
			t.Errorf("%s: %+v", name, got)
		}
	}
	r := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		b := bytes.Clone(good)
		b[r.IntN(len(b))] = byte(r.Uint32())
		if r.IntN(4) == 0 {
			b = b[:r.IntN(len(b))]
		}
		if got, err := read(b); err == nil && *got != *run || errors.Is(err, ErrEnded) {
			t.Fatalf("%q is read as %+v, %v", b, got, err)
		}
	}
}

func TestInviteKeepsItsFilesPrivate(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "team")
	if _, err := Open(dir); !errors.Is(err, ErrNoTeam) {
		t.Errorf("before the first invitation: %v", err)
	}
	first := invite(t, dir, Place{Listen: "127.0.0.1:0", Announce: "example.org:4002"}, false)
	if addrs := first.Link().Addrs; len(addrs) != 2 || addrs[0] != "/dns/example.org/tcp/4002" {
		t.Errorf("addresses %q", addrs)
	}
	for _, name := range []string{".", teamFile, keyFile} {
		if info, err := os.Stat(filepath.Join(dir, name)); err != nil || info.Mode()&0o077 != 0 && runtime.GOOS != "windows" {
			t.Errorf("%s: %v, %v", name, info, err)
		}
	}
	for flag, wrong := range map[string]Place{"--listen": {Listen: "/ip4/127.0.0.1/tcp/1"}, "--announce": {Announce: "x"},
		"--relay": {Relay: "short@127.0.0.1:1"}} {
		if _, err := Invite(t.Context(), dir, wrong, true); err == nil || !strings.HasPrefix(err.Error(), flag) {
			t.Errorf("%+v: %v", wrong, err)
		}
	}
	want := first
	if want.Announce = ""; invite(t, dir, Place{Announce: None}, false) != want {
		t.Error("a refused invitation has changed the team")
	}
	if err := os.WriteFile(filepath.Join(dir, teamFile), []byte("{}"), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Invite(t.Context(), dir, loopback, false); err == nil || !strings.Contains(err.Error(), "--new-links") {
		t.Errorf("a damaged file: %v", err)
	}
	if mended := invite(t, dir, loopback, true); mended.Owner != first.Owner || mended.Secret == first.Secret {
		t.Errorf("%+v after %+v", mended, first)
	}
}

func TestLinks(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	for range 100 {
		l := Link{Owner: someone, Secret: peer.NewSecret(), Relay: []string{"", "example.org:443", "[::1]:1"}[r.IntN(3)]}
		for range r.IntN(maxHosts) {
			host := []string{"localhost", "example.org", "2001:db8::1", fmt.Sprint("192.0.2.", r.IntN(256))}[r.IntN(4)]
			l.Addrs = append(l.Addrs, tcpAddr(host, fmt.Sprint(r.IntN(1<<16))))
		}
		text := l.String()
		if got, err := ParseLink(" " + strings.ToUpper(text) + "\n"); err != nil || !reflect.DeepEqual(got, l) {
			t.Fatalf("%+v is read as %+v, %v", l, got, err)
		}
		body := text[len(Prefix):]
		for _, wrong := range []string{text[:r.IntN(len(text)-1)], body, runPrefix + body} {
			if _, err := ParseLink(wrong); !errors.Is(err, peer.ErrBadLink) || strings.Contains(err.Error(), body[:8]) {
				t.Fatalf("%q: %v", wrong, err)
			}
		}
	}
}

func TestHours(t *testing.T) {
	const day = 24 * 60
	r, midnight := rand.New(rand.NewPCG(5, 6)), time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	for range 50 {
		var h Hours
		from, length := r.IntN(day), 1+r.IntN(day-1)
		text := clock(from) + "-" + clock((from+length)%day)
		if err := h.Set(text); err != nil || h.String() != text {
			t.Fatalf("%s is read as %s, %v", text, &h, err)
		}
		for i := range day {
			if at := midnight.Add(time.Duration(from+i) * time.Minute); h.include(at) != (i < length) {
				t.Fatalf("%s is wrong about %v", text, at)
			}
		}
	}
	for text, want := range map[string]Hours{"22-7": {22 * 60, 7 * 60}, "08-24": {8 * 60, 0}, "0-24": {}} {
		if h := (Hours{1, 2}); h.Set(text) != nil || h != want {
			t.Errorf("%s is read as %v", text, h)
		}
	}
	for _, text := range []string{"", "7", "7-7", "22-25", "-7", "1-2-3", "7:60-8", "24:01-3", "10pm-7am"} {
		if h := (Hours{}); h.Set(text) == nil {
			t.Errorf("%q is read as %v", text, h)
		}
	}
}
