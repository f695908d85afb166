package integration

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"shoal"
	"shoal/fsdp"
	"shoal/internal/task/tasktest"
	"shoal/internal/testing/speed"
	"shoal/internal/testing/tier"
	"shoal/swarm"
)

var lieSeeds = flag.Int("lies", 0, "tell each lie with this many seeds, among 4 and 8 peers")

// trial is a run in which one peer lies.
type trial struct {
	name        string
	lie         lie
	says        string // expected in the reason for the ban
	backups     int
	checkpoints bool
}

func lyingRun() *shoal.RunFile {
	r := tasktest.Small()
	r.Train.Steps, r.Train.Microbatch, r.Data.Samples, r.Data.Eval = 12, 1, 160, 8
	r.Mesh.AuditEvery, r.Mesh.Standby = 2, "never" // a peer that stands by has little to lie about
	return r
}

// One peer starts lying at some step. It is named and banned, no other peer is removed, and the run ends with the
// correct hash.
func TestLies(t *testing.T) {
	speed.Mark(t)
	tier.NeedFull(t)
	want := runTogether(t, shoal.Config{RunFile: lyingRun(), Cores: 1})[0]
	sizes := []int{4, 8}
	if *lieSeeds == 0 {
		sizes = sizes[:1]
	}
	for _, c := range []trial{
		{"audit of three", anotherHash, "differs from the other holders", 2, false},
		{"audit of two", anotherHash, "differs from the other holders", 1, true},
		{"audit of two without checkpoints", anotherHash, "", 1, false},
		{"step", anotherStep, "says that it is at step", 1, false},
		{"huge", hugeNumber, "", 1, false},
		{"NaN", notANumber, "", 1, false},
		{"NaN parameters", nanParams, "as parameters", 1, false},
		{"count", wrongCount, "broken data", 1, false},
		{"short", shortParts, "broken data", 1, false},
		{"gone", inventedGone, "falsely told members", 1, false},
		{"term", laterTerm, "claimed to lead", 1, false},
	} {
		for _, n := range sizes {
			for seed := range max(1, *lieSeeds) {
				t.Run(fmt.Sprintf("%s/%d peers/seed %d", c.name, n, seed), func(t *testing.T) {
					t.Parallel()
					c.check(t, c.play(t, n, seed), want)
				})
			}
		}
	}
}

// played is the result of a trial.
type played struct {
	reports []*shoal.Report
	errs    []error
	log     notices

	mu      sync.Mutex
	ids     []string
	liar    int
	told    time.Time
	commits []time.Time  // as the peer after the liar saw them
	status  shoal.Status // that peer's last status
}

// Write collects the peers' logs, which say why a member was lost.
func (p *played) Write(line []byte) (int, error) {
	p.log.add(string(line))
	return len(line), nil
}

// play runs the trial. The seed chooses the liar and the step of its first lie. The leader never lies about the log,
// because it is trusted with the log. Only a non-voter claims a later term.
func (c trial) play(t *testing.T, n, seed int) *played {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()
	rng, dir := rand.New(rand.NewPCG(uint64(seed), uint64(n))), t.TempDir()
	from, order := 3+rng.IntN(3), rng.Perm(n)
	p, liars := &played{ids: make([]string, n), liar: -1}, make([]liar, n)
	log := slog.New(slog.NewTextHandler(p, &slog.HandlerOptions{Level: slog.LevelDebug}))
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the first lie was told at %s:\n%s", p.told.Format(time.StampMilli), strings.Join(p.log.lines, ""))
		}
	})
	choose := func(s shoal.Status) int {
		for _, i := range order {
			for _, m := range s.Members {
				if m.Peer == p.ids[i] && (c.lie.control == nil || m.Peer != s.Leader && (c.name != "term" || !m.Voter)) {
					return i
				}
			}
		}
		panic("nobody can tell this lie")
	}
	p.reports, p.errs = runAll(ctx, func() {}, peers(n, func(i int, cfg *shoal.Config) {
		if cfg.Log = log.With("at", i); i == 0 {
			cfg.RunFile = lyingRun()
			cfg.RunFile.Mesh.Backups = c.backups
		}
		if c.checkpoints {
			if cfg.Checkpoint = dir; i == 0 {
				cfg.RunFile.Checkpoint.Every = 2
			}
		}
		liars[i].lie, liars[i].told = c.lie, func(at time.Time) { p.told = at }
		liars[i].install(cfg)
		var live *shoal.Live
		cfg.OnLive = func(l *shoal.Live) { live = l }
		cfg.Progress = func(at shoal.Progress) {
			s := live.Status()
			p.mu.Lock()
			defer p.mu.Unlock()
			if p.ids[i] = s.Peer; at.Step == from && p.liar < 0 {
				p.liar = choose(s)
				liars[p.liar].on.Store(true)
			}
			if p.liar >= 0 && i == (p.liar+1)%n {
				p.commits, p.status = append(p.commits, time.Now()), s
			}
		}
	}))
	return p
}

func (c trial) check(t *testing.T, p *played, want *shoal.Report) {
	if p.told.IsZero() {
		t.Fatalf("no lie was told: %v", p.errs)
	}
	name := swarm.Short(p.ids[p.liar])
	names := func(text string) bool {
		return strings.Contains(text, name) && strings.Count(text, "(rank ") == 2 && strings.Contains(text, "nobody can tell")
	}
	for i, err := range p.errs {
		_, refused := errors.AsType[*swarm.RefusedError](err)
		switch {
		case strings.HasSuffix(c.name, "without checkpoints"):
			if err == nil || !names(err.Error()) || !strings.Contains(err.Error(), "keeps no checkpoints") {
				t.Errorf("peer %d ends with %v, want %s and the other holder to be named", i, err, name)
			}
		case i == p.liar:
			if !refused || !strings.Contains(err.Error(), "shoal readmit") {
				t.Errorf("the liar ends with %v", err)
			}
		case err != nil:
			t.Fatalf("peer %d: %v", i, err)
		default:
			sameRun(t, want, p.reports[i])
			if r := p.reports[i]; r.Tainted != strings.Contains(fmt.Sprint(r.Views), "may be wrong") {
				t.Errorf("tainted: %v, after %+v", r.Tainted, r.Views)
			}
			if views := p.reports[i].Views; c.checkpoints && !names(views[1].Reason) {
				t.Errorf("views %+v, want both holders to be named", views)
			}
		}
	}
	if !slices.Contains(p.errs, nil) {
		return
	}
	bans := p.status.Banned
	if len(bans) != 1 || len(p.status.Faults) != 1 || bans[0].Peer != p.ids[p.liar] ||
		!strings.Contains(bans[0].Reason, name) || !strings.Contains(bans[0].Reason, c.says) {
		t.Errorf("bans %+v, faults %+v, want only %s, with %q", bans, p.status.Faults, name, c.says)
	}
	longest, last := time.Duration(0), p.told
	for _, at := range p.commits {
		if at.After(last) {
			longest, last = max(longest, at.Sub(last)), at
		}
	}
	t.Logf("at most %d ms without a commit", longest.Milliseconds())
	speed.Limit(t, longest <= 5*time.Second, "want a commit within 5 s")
}

// A device that computes NaN is banned. Its identity is refused until a member readmits it.
func TestOutMeansOut(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	var others sync.WaitGroup
	defer others.Wait()
	defer cancel()
	links, lives := make(chan string, 1), make(chan *shoal.Live, 1)
	cfgs := peers(3, nil)
	cfgs[0].RunFile.Train.Steps = 1_000_000
	cfgs[1].OnOwnLink, cfgs[1].OnLive = func(l string) { links <- l }, func(l *shoal.Live) { lives <- l }
	others.Go(func() { runAll(ctx, cancel, cfgs[:2]) })
	live, third := <-lives, cfgs[2]
	third.Link, third.Listen, third.Identity = <-links, []string{"127.0.0.1:0"}, filepath.Join(t.TempDir(), "key")
	broken, l := third, &liar{lie: whenComputing(notANumber), told: func(time.Time) {}}
	l.on.Store(true)
	l.install(&broken)
	for _, cfg := range []shoal.Config{broken, third} {
		if _, err := shoal.Run(ctx, cfg); err == nil || !strings.Contains(err.Error(), "is banned: it got NaN") {
			t.Fatalf("the banned peer ended with %v", err)
		}
	}
	if err := live.Readmit(ctx, swarm.Short(live.Status().Banned[0].Peer)); err != nil {
		t.Fatal(err)
	}
	back := false
	third.Progress = func(shoal.Progress) { back = true; cancel() }
	if _, err := shoal.Run(ctx, third); !back {
		t.Errorf("after it was readmitted: %v", err)
	}
}

// A run that diverges by itself is nobody's fault: it ends as it does on one peer.
func TestDivergesHonestly(t *testing.T) {
	tier.NeedFull(t)
	var ends []string
	for _, n := range []int{1, 3} {
		cfgs := peers(n, nil)
		cfgs[0].RunFile.Train.LR, cfgs[0].RunFile.Train.WeightDecay = 100, 100
		var said notices
		cfgs[0].OnNotice = said.add
		_, errs := runAll(t.Context(), func() {}, cfgs)
		if ends = append(ends, fmt.Sprint(errs[0])); said.count("banned") > 0 {
			t.Errorf("%d peers said %q", n, said.lines)
		}
	}
	if ends[0] != ends[1] || !strings.Contains(ends[0], "not finite") {
		t.Errorf("one and three peers ended with %q", ends)
	}
}

// An unreadable row in the report doesn't stop the other peers from finishing.
func TestBrokenRow(t *testing.T) {
	tier.NeedFull(t)
	l := &liar{lie: lie{ready: func(f []any) bool { f[readyRow] = []byte("{"); return true }}, told: func(time.Time) {}}
	cfgs := peers(2, nil)
	l.install(&cfgs[1])
	cfgs[1].At = func(p fsdp.Point) { l.on.Store(p.Step == 30) }
	if r := runTogether(t, cfgs...)[0]; r.StateHash != golden(t) || r.Peers[1].PeerID == "" || r.Peers[1].Steps != 0 {
		t.Errorf("state %s, peers %+v", r.StateHash, r.Peers)
	}
}
