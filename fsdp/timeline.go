package fsdp

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Times breaks down how a member spent its time. The engine's goroutine does one thing at a time, so the fields add up
// to the elapsed time. Background transfers count only while the member waits for them.
type Times struct {
	Compute    time.Duration // forward and backward passes
	Parameters time.Duration // gathering units: packing, waiting to send and receive, unpacking
	Reduce     time.Duration // sending gradients and waiting for sums
	Commit     time.Duration // from Ready to the log entry: waiting for other members or for the log
	Update     time.Duration // AdamW
	Idle       time.Duration // the rest: samples, hashes, checkpoints, fills
}

// of returns the field that counts events of this kind.
func (t *Times) of(kind EventKind) *time.Duration {
	switch kind {
	case TraceForward, TraceBackward:
		return &t.Compute
	case TracePack, TraceWait, TraceUnpack:
		return &t.Parameters
	case TraceGive, TraceSum:
		return &t.Reduce
	case TraceCommit:
		return &t.Commit
	case TraceUpdate:
		return &t.Update
	}
	return &t.Idle
}

// stopwatch adds up Times. It belongs to the engine's goroutine.
type stopwatch struct {
	times Times
	at    *time.Duration // the field being counted
	since time.Duration
}

// start resets the times and begins counting idle time.
func (w *stopwatch) start(now time.Duration) {
	w.times = Times{}
	w.at, w.since = &w.times.Idle, now
}

// turn starts adding time to the given field, and returns the field that was being counted before.
func (w *stopwatch) turn(to *time.Duration, now time.Duration) (before *time.Duration) {
	before = w.at
	if before != nil { // nil before the first attempt
		*before += now - w.since
		w.at, w.since = to, now
	}
	return before
}

// total returns the times up to now.
func (w *stopwatch) total(now time.Duration) Times {
	w.turn(w.at, now)
	return w.times
}

// TimelineStep returns the step (from 0) whose events are recorded in a run of this length: the middle of the last ten.
func TimelineStep(steps int) int { return steps - 1 - min(steps, 10)/2 }

// MaxEvents is the most events that a member keeps for one step. The shortest ones are dropped.
const MaxEvents = 256

// lane records the events of one step, from the previous commit to that step's commit.
type lane struct {
	on     atomic.Bool
	zero   time.Duration // when the step before was committed
	mu     sync.Mutex
	events []Event // times are relative to zero
}

// begin starts recording.
func (l *lane) begin(zero time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.zero, l.events = zero, nil
	l.on.Store(true)
}

// add records an event if recording is on.
func (l *lane) add(e Event) {
	if !l.on.Load() {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	e.Start, e.End = e.Start-l.zero, e.End-l.zero
	if l.events = append(l.events, e); len(l.events) == 2*MaxEvents {
		l.shorten()
	}
}

// end stops recording and returns the events, sorted by start time.
func (l *lane) end() []Event {
	l.on.Store(false)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.shorten()
	slices.SortStableFunc(l.events, func(a, b Event) int { return cmp.Compare(a.Start, b.Start) })
	return l.events
}

// shorten keeps only the MaxEvents longest events. The caller holds l.mu.
func (l *lane) shorten() {
	slices.SortStableFunc(l.events, func(a, b Event) int { return cmp.Compare(b.End-b.Start, a.End-a.Start) })
	l.events = l.events[:min(len(l.events), MaxEvents)]
}

// startTiming starts the clocks before the first attempt.
func (e *Engine) startTiming(now time.Duration) {
	e.watch.start(now)
	if e.step == TimelineStep(e.cfg.Hyper.Steps) {
		e.lane.begin(now)
	}
}

// timeStep records the time of a committed step. The first step is not typical, so it is counted separately.
func (e *Engine) timeStep(now, start time.Duration) {
	e.res.Wall = now - start - e.res.Evaluating
	if e.res.First == 0 {
		e.res.First = e.res.Wall
		e.watch.start(now)
		return
	}
	e.res.Steps++
	e.res.Times = e.watch.total(now)
}

// timeEvaluation keeps an evaluation out of the steps' times and the timeline. before holds the times when it began.
func (e *Engine) timeEvaluation(began time.Duration, before Times) {
	now := e.now()
	e.res.Evaluating += now - began
	e.startTiming(now)
	e.watch.times = before
}

// markCommit starts or ends the timeline if the commit of this step is one of its boundaries.
func (e *Engine) markCommit(step int) {
	switch kept := TimelineStep(e.cfg.Hyper.Steps); step {
	case kept - 1:
		e.lane.begin(e.decidedAt)
	case kept:
		e.res.Timeline = e.lane.end()
	}
}
