package cli

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"shoal"
	"shoal/internal/testing/termtest"
	"shoal/peer"
	"shoal/report"
)

// Whatever a run prints, the pinned lines are on the screen exactly once, and no other line is lost or moved.
func TestPinnedLinesStay(t *testing.T) {
	for seed := range uint64(20) {
		random := rand.New(rand.NewPCG(seed, 46))
		width := 30 + random.IntN(70)
		pinned := []string{"", strings.Repeat("L", []int{width - 1, width, width + 1, 3 * width}[seed%4]), "pinned"}
		with, got, clockWith := stopClock(t, width)
		without, want, clockWithout := stopClock(t, width)
		with.alone = func() bool { return true }
		both := func(f func(*display)) { f(with); f(without) }
		both(func(d *display) { d.Wait(1, 2) })
		with.Pin(pinned)
		for n := 1; n <= 60; n++ {
			*clockWith = clockWith.Add(time.Duration(random.IntN(4000)) * time.Millisecond)
			*clockWithout = *clockWith
			p, notice := step(n), strings.Repeat("n", 1+random.IntN(200))
			both([]func(*display){
				func(d *display) { d.Progress(p) },
				func(d *display) { d.Notice(notice) },
				func(d *display) { d.Work("computing", int64(n), 100) },
				func(d *display) { p.Phase = shoal.Evaluating; d.Progress(p) },
				func(d *display) { p.Phase = shoal.Saving; d.Progress(p) },
				func(d *display) { p.Phase, p.Eval = shoal.Evaluated, &report.StepEval{}; d.Progress(p) },
			}[random.IntN(6)])
			rows := termtest.Rows(want.String(), width)
			rows = slices.Insert(rows, len(rows)-1, termtest.Rows(strings.Join(pinned, "\n"), width)...)
			if shown := termtest.Rows(got.String(), width); !slices.Equal(shown, rows) {
				t.Fatalf("seed %d, event %d: the terminal has\n%q, want\n%q", seed, n, shown, rows)
			}
		}
		both((*display).Close)
		shown, rows := termtest.Rows(got.String(), width), termtest.Rows(want.String(), width)
		if !slices.Equal(shown, rows) {
			t.Fatalf("seed %d: in the end the terminal has\n%q, want\n%q", seed, shown, rows)
		}
	}
}

func TestNoticesBreakBetweenWords(t *testing.T) {
	const notice = "one two three /a/very/long/path four"
	for width, want := range map[int]string{0: notice, 36: notice, 7: "one two\nthree\n/a/very/long/path\nfour"} {
		d, out, _ := stopClock(t, width)
		if d.Notice(notice); out.String() != want+"\n" {
			t.Errorf("width %d: %q", width, out)
		}
	}
}

func TestBackgroundJobErasesNothing(t *testing.T) {
	d, out, _ := stopClock(t, 80)
	d.alone = func() bool { return false }
	d.Pin([]string{"link"})
	d.Notice("a notice")
	if d.Close(); out.String() != "link\na notice\n" {
		t.Errorf("shown: %q", out)
	}
}

func TestWaitingOutlastsAnEvaluation(t *testing.T) {
	d, out, _ := stopClock(t, 80)
	d.Wait(1, 3)
	d.Progress(shoal.Progress{Phase: shoal.Evaluating, Steps: 9})
	d.Progress(shoal.Progress{Phase: shoal.Evaluated, Steps: 9, Eval: &report.StepEval{Loss: 2}})
	const want = "step 0/9  held-out loss 2.0000  accuracy 0.00%\n1 of 3 peers, waiting 0 s for 2 more to join"
	if got := termtest.Visible(out.String()); got != want {
		t.Errorf("the terminal shows\n%s", got)
	}
}

// waysAt returns the ways into a run whose peer has this IP address.
func waysAt(t *testing.T, ip, volunteers string, pages ...string) ways {
	l := peer.Link{Peer: "12D3KooWDpJ7As7BWAwRMfu1VU2WCqNjvq387JEYKDBj4kx6nXTN", Run: strings.Repeat("5f", 16),
		Secret: peer.NewSecret(), Addrs: []string{"/ip4/" + ip + "/tcp/4001"}}
	if err := l.Check(); err != nil {
		t.Fatal(err)
	}
	return ways{Link: l.String(), Volunteers: volunteers, Pages: pages}
}

func TestTheLinkThatMatters(t *testing.T) {
	const local, home, public = "http://localhost:4780/", "http://192.168.1.5:4780/", "https://example.org/"
	for _, c := range []struct {
		ip, short, volunteers string
		pages                 []string
		want                  string // the beginning of the link
	}{
		{"127.0.0.1", "", "", []string{local}, local},
		{"192.168.1.5", "", "", []string{local, home}, home},
		{"192.168.1.5", "", "twice", []string{local, home}, home},
		{"192.168.1.5", "", "", []string{local}, "shoal:"},
		{"192.168.1.5", "", "", nil, "shoal:"},
		{"192.0.2.1", "code@relay:1", "", []string{local, home}, "code@relay:1"},
		{"192.0.2.1", "code@relay:1", "twice", []string{local, home}, "shoal:"},
		{"192.0.2.1", "code@relay:1", "", []string{local, home, public}, public},
	} {
		w := waysAt(t, c.ip, c.volunteers, c.pages...)
		w.Short = c.short
		link, _ := w.best(w.guest())
		member := w.link(peer.Member)
		isMembers := link == w.Link || link == w.Short || strings.HasSuffix(link, member.Code())
		if !strings.HasPrefix(link, c.want) || isMembers != (c.volunteers == "") {
			t.Errorf("%+v: %s", c, link)
		}
		for _, line := range w.pinned() {
			if len(line) >= 80 && !strings.Contains(line, "shoal:") {
				t.Errorf("%d columns: %s", len(line), line)
			}
		}
	}
}

func TestInviteFitsAScreen(t *testing.T) {
	for volunteers, role := range map[string]peer.Role{"": peer.Member, "twice": peer.Volunteer} {
		w := waysAt(t, "192.168.178.100", volunteers, "http://localhost:65535/", "http://192.168.178.100:65535/")
		shows := func(lines []string, role peer.Role) string {
			shown := termtest.Visible(strings.Join(lines, "\n") + "\n$ ")
			has(t, shown, strings.TrimRight(termtest.Visible(strings.Join(qrLines(w.page(role)), "\n")), "\n"))
			has(t, shown, fmt.Sprintf("%-12s%s\n", role.String()+"s", w.page(role)))
			return shown
		}
		shown := shows(w.overview(), role)
		has(t, shown, w.page(peer.Member))
		has(t, shown, w.page(peer.Watcher))
		for _, role := range roles {
			all := w.ofRole(role, true)
			shows(all, role)
			for _, stronger := range roles[:role] {
				l := w.link(stronger)
				for _, secret := range []string{l.String(), l.Code(), l.Secret} {
					if strings.Contains(strings.Join(all, "\n"), secret) {
						t.Errorf("a %s is shown a %s's %s", role, stronger, secret)
					}
				}
			}
		}
		if err := w.offers(peer.Volunteer); (err == nil) != (role == peer.Volunteer) {
			t.Errorf("trust.volunteers is %q: %v", volunteers, err)
		}
	}
}
