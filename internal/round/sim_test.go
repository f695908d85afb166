package round

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"shoal/fsdp"
	"shoal/internal/island"
	"shoal/internal/island/islandtest"
	"shoal/internal/place"
	"shoal/internal/testing/memnet"
	"shoal/swarm"
)

// The simulation runs real sites and workers, with the real log and a tiny model, on an in-memory network. Time is
// virtual, so a step can take seconds at no cost. sim_check_test.go has the invariants.

const (
	inner      = 3
	stepTime   = 4 * time.Second
	islandTime = inner * stepTime
	latency    = 20 * time.Millisecond // at most, for each write
)

// setup describes a simulated run.
type setup struct {
	seed            uint64
	islands, rounds int
	volunteers      bool
	checked         float64
	want            int
}

type sim struct {
	setup
	t      *testing.T
	net    *memnet.Network
	rules  *island.Run
	starts []*island.Start // as one device computes them
	random *rand.Rand      // for the test's goroutine
	all    *group
	began  time.Time

	monitor
	actors   []*actor
	outcome  Outcome // the latest that any site has applied
	commits  []time.Time
	fences   map[uint64]bool
	view     swarm.View      // the latest, except for the first
	results  map[[2]int]Hash // of honest devices, by step and island
	begun    map[int]int     // islands, by step
	idleFrom map[*Site]time.Time
}

// actor is a simulated device.
type actor struct {
	sim  *sim
	name string
	role Role
	host *memnet.Host
	peer *Peer
	stop context.CancelFunc
	line chan struct{} // held while it sends a piece

	pause    context.Context
	pauseNow context.CancelFunc

	// The test sets these before the actor starts.
	at     func(fsdp.Point)
	tamper func(step int, res *island.Result) *island.Result
	via    *actor        // the site that a worker prefers
	dawdle time.Duration // between a newcomer's fetch and its request to join
	upload time.Duration // that its line takes to send a whole result

	// Guarded by the sim's lock.
	slow         float64
	frozen, dead bool
	lied         bool
	slowLine     SlowLine
	step         int // of the island that it began last
	computed     int // islands
	node         *swarm.Node
	site         *Site
	ended        bool
	err          error
}

// simulate calls script, waits for the end of the run, and cleans up.
func simulate(t *testing.T, s setup, script func(m *sim)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		engine := islandtest.Engine(t, s.islands, s.rounds*inner-1) // the last round is short
		m := &sim{setup: s, t: t, net: memnet.New(), rules: islandtest.Rules(engine, s.islands, inner),
			random: rand.New(rand.NewPCG(s.seed, 0)), all: newGroup(context.Background()), fences: map[uint64]bool{},
			results: map[[2]int]Hash{}, begun: map[int]int{}, idleFrom: map[*Site]time.Time{}}
		m.starts = islandtest.Starts(t, m.rules, engine)
		m.began = time.Now()
		defer m.net.Wait()
		defer m.all.stop()
		m.all.start(m.watch)
		script(m)
	})
}

func (m *sim) wait(d time.Duration) { wait(m.all.ctx, d) }

// until waits for a condition, and fails the test if the run stalls.
func (m *sim) until(what string, holds func() bool) {
	m.t.Helper()
	if !m.awaitFor(m.all.ctx, time.Duration(3*m.rounds*m.islands)*islandTime, holds) {
		var errs []error
		m.read(func() {
			for _, a := range m.actors {
				errs = append(errs, fmt.Errorf("%s: %w", a.name, a.err))
			}
		})
		m.t.Fatalf("seed %d: waited in vain for %s, at step %d\n%v", m.seed, what, m.last().Step, errors.Join(errs...))
	}
}

// untilRound waits until this many rounds are committed.
func (m *sim) untilRound(n int) {
	m.t.Helper()
	m.until(fmt.Sprint("round ", n), func() bool { return len(m.commits) >= n })
}

func (m *sim) last() (o Outcome) {
	m.read(func() { o = m.outcome })
	return o
}

// finish waits until all live actors have ended. Those that aren't excepted must have seen the run through.
func (m *sim) finish(except ...*actor) {
	m.t.Helper()
	m.until("the end", func() bool {
		return !slices.ContainsFunc(m.actors, func(a *actor) bool { return !a.ended && !a.dead })
	})
	m.read(func() {
		for _, a := range m.actors {
			if a.err != nil && !a.dead && !slices.Contains(except, a) {
				m.t.Errorf("seed %d: %s: %v", m.seed, a.name, a.err)
			}
		}
	})
	if o := m.last(); o.Start != m.starts[m.rounds].Hash || o.Evaluation == nil || o.Evaluation.Count != 14 {
		m.t.Errorf("seed %d: the run ended at step %d with the start %s and %+v", m.seed, o.Step, o.Start, o.Evaluation)
	}
}

// add starts a device. The first must be a site, and starts the run.
func (m *sim) add(role Role, prepare ...func(*actor)) *actor {
	a := &actor{sim: m, role: role, slow: 1, line: make(chan struct{}, 1)}
	m.update(func() {
		a.name = fmt.Sprintf("%.4s%d", role, len(m.actors))
		m.actors = append(m.actors, a)
	})
	a.host = m.net.Host(a.name)
	a.pause, a.pauseNow = context.WithCancel(context.Background())
	a.peer = &Peer{Rules: m.rules, Transport: link{a.host, a}, RunID: "run", Secret: "member", Seeded: m.seed%2 == 0,
		Offer: swarm.Offer{Kind: "daemon", Weight: 1, Fingerprint: "kernels", ModelHash: "model"},
		Heard: func(string) {}, Log: slog.New(slog.DiscardHandler)}
	if role == AsVolunteer {
		a.peer.Secret = "guest"
	}
	for _, f := range prepare {
		f(a)
	}
	ctx, stop := context.WithCancel(m.all.ctx)
	a.stop = stop
	m.all.start(func(context.Context) error {
		defer a.host.Close()
		run := a.work
		if role == AsSite {
			run = a.beSite
		}
		err := run(ctx)
		m.update(func() { a.ended, a.err = true, err })
		return nil
	})
	return a
}

// addMany starts n devices.
func (m *sim) addMany(n int, role Role) (list []*actor) {
	for range n {
		list = append(list, m.add(role))
	}
	return list
}

func slower(factor float64) func(*actor) { return func(a *actor) { a.slow = factor } }

// sites returns the live sites, beginning with the one that a prefers.
func (a *actor) sites() (list []swarm.Contact) {
	a.sim.read(func() {
		for _, other := range append([]*actor{a.via}, a.sim.actors...) {
			if other != nil && other != a && other.role == AsSite && !other.frozen {
				list = append(list, swarm.Contact{Peer: other.name})
			}
		}
	})
	return list
}

func (a *actor) computer(ctx context.Context) Computer {
	m := a.sim
	c := Computer{Engine: islandtest.Engine(m.t, m.islands, m.rules.Hyper.Steps), OnResult: func(int64) {}}
	needed := ctx // a real step is interrupted between two layers
	c.Engine.At = func(p fsdp.Point) {
		var slow float64
		_ = m.await(ctx, func() bool { slow = a.slow; return !a.frozen })
		if p.Phase == fsdp.PhaseUpdate && p.Unit == 0 {
			wait(needed, time.Duration(slow*float64(stepTime)))
		}
		if a.at != nil {
			a.at(p)
		}
	}
	c.OnIsland = func(ctx context.Context, step, _ int) {
		needed = ctx
		m.checkBeginning(a, step)
	}
	c.Tamper = func(res *island.Result) *island.Result {
		step := m.checkResult(a, res)
		if a.tamper == nil {
			return res
		}
		told := a.tamper(step, res)
		m.update(func() { a.lied = a.lied || told != res })
		return told
	}
	return c
}

func (a *actor) work(ctx context.Context) error {
	_, err := a.peer.Work(ctx, WorkerConfig{Computer: a.computer(ctx), Sites: a.sites, OnAttach: func(swarm.Contact) {},
		OnLost: func(error) {}, OnFetch: func(int64, int64) {}, OnNews: func(News) {}, OnStatus: func([]byte) {}})
	return err
}

// beSite does what internal/session does for a daemon.
func (a *actor) beSite(ctx context.Context) (err error) {
	m := a.sim
	cfg := swarm.Config{Transport: a.peer.Transport, RunID: "run", Secret: "member", GuestSecret: "guest", Peers: 1,
		Offer: a.peer.Offer, Ranges: []place.Range{{Size: 1}}, Backups: place.All, Run: []byte("run"),
		Judge: Judge{Rules: m.rules, HeldOut: true}.Decide}
	var start *island.Start
	if a.name == "site0" {
		if start, err = m.rules.First(nil); err != nil {
			return err
		}
		start, err = a.member(ctx, cfg, start)
	}
	for try := 0; start == nil || again(err); try++ {
		if !pause(ctx) || try > 1000 {
			return err
		}
		others := a.sites()
		cfg.Run, cfg.Contact = nil, &others[try%len(others)]
		if start == nil {
			start, err = a.peer.Fetch(ctx, *cfg.Contact, nil, func(int64, int64) {})
		}
		if start != nil {
			m.wait(a.dawdle)
			start, err = a.member(ctx, cfg, start)
		}
	}
	return err
}

var errNotAdmitted = errors.New("not admitted")

func again(err error) bool {
	stopped, ok := errors.AsType[*swarm.StoppedError](err)
	return ok && stopped.Gone && !stopped.Banned || errors.Is(err, errNotAdmitted) && !errors.Is(err, swarm.ErrDone)
}

// member is one membership.
func (a *actor) member(ctx context.Context, cfg swarm.Config, start *island.Start) (*island.Start, error) {
	m := a.sim
	node, err := swarm.Start(ctx, cfg)
	if err != nil {
		return start, errors.Join(errNotAdmitted, err)
	}
	defer node.Close()
	first, err := node.View(ctx)
	if err != nil {
		return start, err
	}
	c := SiteConfig{Computer: a.computer(ctx), Node: node, Start: start, Checked: m.checked, Pause: a.pause,
		OnEntry: m.checkEntry, OnDevices: func(int, bool) {}, OnEvaluate: func(context.Context) {},
		Finish: func(*island.Start, bool) ([]byte, error) { return nil, nil }, Status: func() []byte { return nil }}
	c.OnSlowLine = func(l SlowLine) {
		m.all.start(func(context.Context) error { // the site's lock is held
			m.update(func() { a.slowLine = l })
			return nil
		})
	}
	if m.volunteers {
		c.GuestSecret = "guest"
	}
	if first.Payload == nil {
		c.Want = m.want
	}
	site := a.peer.NewSite(c)
	m.update(func() { a.node, a.site = node, site })
	defer m.update(func() { a.site = nil })
	if _, err = site.Run(ctx, first); err != nil {
		site.Close(nil)
		if node.Status(); node.Err() != nil {
			err = node.Err()
		}
		return site.Start(), err
	}
	site.Close(&End{})
	return site.Start(), nil
}

// kill ends a device as SIGKILL would.
func (a *actor) kill() {
	a.sim.update(func() { a.dead = true })
	a.host.Close()
	a.stop()
}

// freeze makes a device silent and idle for a while.
func (a *actor) freeze(d time.Duration) {
	m := a.sim
	each := func(frozen bool, f func(a, b string)) {
		m.update(func() {
			a.frozen = frozen
			for _, other := range m.actors {
				if other != a {
					f(a.name, other.name)
				}
			}
		})
	}
	each(true, m.net.Mute)
	m.wait(d)
	each(false, m.net.Unmute)
}

// link adapts a memnet host, and delays every write a little.
type link struct {
	*memnet.Host
	of *actor
}

func (l link) Open(ctx context.Context, peer string, addrs []string, protocol string) (net.Conn, error) {
	c, err := l.Host.Open(ctx, peer, addrs, protocol)
	if errors.Is(err, memnet.ErrRefused) {
		err = fmt.Errorf("%w: %w", swarm.ErrRefused, err)
	}
	if err != nil || protocol != Protocol {
		return c, err
	}
	return delayed{c, l.of}, nil
}

func (l link) Handle(protocol string, f func(string, net.Conn)) {
	if f == nil || protocol != Protocol {
		l.Host.Handle(protocol, f)
		return
	}
	l.Host.Handle(protocol, func(peer string, c net.Conn) { f(peer, delayed{c, l.of}) })
}

type delayed struct {
	net.Conn
	from *actor
}

func (d delayed) Write(b []byte) (int, error) {
	if takes := d.onTheLine(len(b) - 4); takes > 0 {
		d.from.line <- struct{}{}
		<-time.After(takes)
		<-d.from.line
	}
	<-time.After(rand.N(latency))
	return d.Conn.Write(b)
}

// onTheLine returns how long a frame takes. Only pieces count, because a real model's dwarf all other messages.
func (d delayed) onTheLine(bytes int) time.Duration {
	rules := d.from.sim.rules
	for i := range rules.Pieces() {
		if whole, _ := rules.Sizes(); bytes == rules.ResultSize(i) || bytes == rules.UpdateSize(i) {
			return d.from.upload * time.Duration(bytes) / time.Duration(whole)
		}
	}
	return 0
}

// once returns a hook that calls f the first time that a device reaches a phase in or after the given step.
func once(step int, phase string, f func()) func(fsdp.Point) {
	call := sync.OnceFunc(f)
	return func(p fsdp.Point) {
		if p.Step >= step && p.Phase == phase {
			call()
		}
	}
}
