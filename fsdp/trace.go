package fsdp

import "time"

// Event is a span of time in which a member worked or waited. Start and End are relative to the engine's creation.
type Event struct {
	Kind       EventKind
	Step       int
	Unit       int // -1 if no unit is involved
	Start, End time.Duration

	// Microbatch is set, from 1, if the event is a pass of one microbatch over a leg of a pipeline. Unit is then the
	// one with which the pass begins.
	Microbatch int
}

// EventKind says what was done.
type EventKind string

// Events of the engine's goroutine, which never overlap. Time outside them counts as Times.Idle.
const (
	TraceLoad     EventKind = "load"     // reading this member's samples
	TracePack     EventKind = "pack"     // preparing this member's shard of a unit for sending
	TraceWait     EventKind = "wait"     // the part of a gather in which nothing was computed
	TraceUnpack   EventKind = "unpack"   // assembling a unit from the gathered shards
	TraceForward  EventKind = "forward"  // a stage's forward pass over all microbatches, or a leg's over one
	TraceBackward EventKind = "backward" // the same for the backward pass
	TraceGive     EventKind = "give"     // until a unit's gradient is on its way
	TraceSum      EventKind = "sum"      // from the last gradient until all sums are complete here
	TraceCommit   EventKind = "commit"   // from being ready to the entry that ends the attempt
	TraceUpdate   EventKind = "update"   // AdamW on the ranges of a unit that are held here
	TraceHash     EventKind = "hash"     // hashing this member's shards, to compare or record them
	TraceSave     EventKind = "save"     // saving this member's shards to a checkpoint; Unit is 0
)

// Transfers in the background.
const (
	TraceGather EventKind = "gather" // from asking for a unit to having it
	TraceReduce EventKind = "reduce" // from sending a unit's gradient until its owners have it
	TraceBackup EventKind = "backup" // from sending a unit's sum until its backups have it
	TraceFill   EventKind = "fill"   // from sending a range until its new holder has it
)

func (e *Engine) now() time.Duration { return time.Since(e.clock) }

// span is an event that has begun.
type span struct {
	kind   EventKind
	unit   int
	start  time.Duration
	before *time.Duration // the stopwatch field to return to afterwards

	microbatch int // see Event
}

// startSpan begins an event, which lasts until endSpan.
func (e *Engine) startSpan(kind EventKind, unit int) span {
	now := e.now()
	return span{kind: kind, unit: unit, start: now, before: e.watch.turn(e.watch.times.of(kind), now)}
}

// startPass begins the event of a pass over w, which in a pipeline is a single microbatch.
func (a *attempt) startPass(kind EventKind, unit int, w *work) span {
	s := a.e.startSpan(kind, unit)
	if a.flow != nil {
		s.microbatch = w.list[0].number + 1
	}
	return s
}

// endSpan ends an event and returns its duration.
func (e *Engine) endSpan(s span) time.Duration {
	now := e.now()
	e.watch.turn(s.before, now)
	e.emit(Event{s.kind, e.step, s.unit, s.start, now, s.microbatch})
	return now - s.start
}

func (e *Engine) emit(ev Event) {
	if e.cfg.Trace != nil {
		e.cfg.Trace(ev)
	}
	e.lane.add(ev)
}

// traced wraps wait so that an event is recorded when the transfer really ends, even if the caller waits only later.
func (e *Engine) traced(kind EventKind, unit int, start time.Duration, wait func() error) func() error {
	if e.cfg.Trace == nil && !e.lane.on.Load() {
		return wait
	}
	var err error
	step, done := e.step, make(chan struct{})
	go func() {
		defer close(done)
		err = wait()
		e.emit(Event{Kind: kind, Step: step, Unit: unit, Start: start, End: e.now()})
	}()
	return func() error { <-done; return err }
}
