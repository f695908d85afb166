package preview

import (
	"context"
	"sync"
	"time"
)

const (
	// timeShare is the most that all answers may take of the run's time, as its reciprocal.
	timeShare = 50
	// grace is what the first and the last answers may each take even in a short run, or it would show nothing.
	grace = 3 * time.Second
	// passesWanted is for how many passes there should be time, before another held-out question is added.
	passesWanted = 6
	// trifle is what these passes may take together in any run.
	trifle = time.Second
)

// budget keeps the answers within their share of the time. It predicts the run's time from the steps so far.
type budget struct {
	mu                sync.Mutex
	first, now, steps int       // the step at which this start began, the current one, and the last
	timed             int       // the first that was committed since; the time before it may include waiting
	timedAt, nowAt    time.Time // when they were committed
	spent             time.Duration
	before, latest    time.Duration // what had been spent after the answers before training; the cost of the last pass
	known             chan struct{} // closed when there is a prediction, or there never will be
	closeKnown        func()
}

func newBudget(steps int) *budget {
	b := &budget{steps: steps, known: make(chan struct{})}
	b.closeKnown = sync.OnceFunc(func() { close(b.known) })
	return b
}

func (b *budget) start(step int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.first, b.now = step, step
}

func (b *budget) advance(step int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.now, b.nowAt = step, time.Now(); b.timedAt.IsZero() || step <= b.timed { // or back at a checkpoint
		b.timed, b.timedAt = step, b.nowAt
	} else {
		b.closeKnown()
	}
}

func (b *budget) finish() { b.closeKnown() }

func (b *budget) step() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.now
}

func (b *budget) charge(d time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.spent += d
}

func (b *budget) seconds() float64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.spent.Seconds()
}

// total returns what all answers of this start may take, or 0 if that isn't known. The caller holds mu.
func (b *budget) total() time.Duration {
	if b.now <= b.timed || b.timedAt.IsZero() {
		return 0
	}
	return duration(b.nowAt.Sub(b.timedAt).Seconds() / float64(b.now-b.timed) * float64(b.steps-b.first) / timeShare)
}

// due reports whether a pass in the middle of the run fits, with time left for the last one. These passes are spread
// over the run, but the first comes at once, because a model learns most in its first steps.
func (b *budget) due(gathering time.Duration) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	cost := b.latest + gathering
	middle, used := b.total()-b.before-b.reserve()-gathering, b.spent-b.before
	progress := float64(b.now-b.first) / float64(max(1, b.steps-b.first))
	return b.total() > 0 && used+cost <= middle && used.Seconds() <= middle.Seconds()*progress
}

// reserve is what is kept for the last pass. It costs more than the others, because the run waits for it.
func (b *budget) reserve() time.Duration { return 2 * b.latest }

func (b *budget) forLast() time.Duration {
	b.mu.Lock()
	defer b.mu.Unlock()
	return max(grace, b.total()-b.spent)
}

// A meter measures one pass. Only that pass's goroutine uses it.
type meter struct {
	*budget
	ctx     context.Context
	pass    pass
	divisor int // by which its time is divided, since it takes only a part of the peer's cores
	since   time.Time
	cost    time.Duration // up to since
	stopped bool
}

func (b *budget) meter(ctx context.Context, s pass, divisor int) *meter {
	b.charge(s.gathering)
	return &meter{budget: b, ctx: ctx, pass: s, divisor: divisor, since: time.Now()}
}

// lap charges the time since the last call.
func (m *meter) lap() {
	d := time.Since(m.since) / time.Duration(m.divisor)
	m.cost, m.since = m.cost+d, time.Now()
	m.charge(d)
}

func (m *meter) stop() {
	if m.stopped {
		return
	}
	m.lap()
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.stopped, m.latest = true, m.cost; m.pass.before {
		m.before, m.latest = m.spent, m.cost/2 // later passes have drafts, and are cut short if that doesn't help
	}
}

// late reports whether the pass has used up this part of its time.
func (m *meter) late(part float64) bool {
	return !m.fits(func() bool {
		left := m.total() - m.spent + m.cost
		limit := left - m.reserve()
		if m.pass.before {
			limit = max(grace, left/3)
		} else if m.pass.last {
			limit = max(grace, left)
		}
		return m.cost.Seconds() <= part*limit.Seconds()
	})
}

// affordsMore reports whether the run has time for another question, after this many have been answered.
func (m *meter) affordsMore(answered int) bool {
	return m.fits(func() bool {
		return m.cost/time.Duration(answered)*time.Duration(answered+1)*passesWanted <= max(trifle, m.total())
	})
}

// fits returns what enough says under the lock. If that is false only because the run's time isn't known yet, it waits
// for the first steps, unless those wait for the pass.
func (m *meter) fits(enough func() bool) bool {
	ask := func() bool {
		m.mu.Lock()
		defer m.mu.Unlock()
		return enough()
	}
	if m.lap(); ask() {
		return true
	} else if m.pass.waited {
		return false
	}
	select {
	case <-m.known:
	case <-m.ctx.Done():
	}
	m.since = time.Now()
	return ask()
}
