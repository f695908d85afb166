package fsdp

import (
	"context"
	"time"
)

// Comm is what the engine needs from the mesh: collectives among the members of the view, and the run's log.
type Comm interface {
	Collectives

	// Ready tells the leader that this member is done with the attempt. It is sent again until the attempt ends.
	Ready(payload []byte) error

	// Next blocks until the log holds the entry that ends the attempt. It returns ErrRestored if that entry rolls the
	// run back to a checkpoint.
	Next(ctx context.Context) (Entry, error)
}

// Collectives is the part of Comm that an attempt computes with. It neither reads nor writes log entries.
//
// An attempt at a step is named by its fence, the log index of the entry that began it. Each attempt belongs to one
// view, and ranks refer to that view. Every member calls the collectives in the same order. Once the attempt has ended,
// the wait functions they return fail, and their buffers are no longer used.
type Collectives interface {
	// Begin enters the attempt named by fence and discards data from older ones. From then on, data for this attempt
	// goes to sink. The returned context is cancelled as soon as a log entry ends the attempt.
	Begin(ctx context.Context, fence uint64, sink Sink) (context.Context, error)

	// AllGather sends this member's data (the argument mine) to every other member r for which takes[r] is set, or to
	// all members if that slice is nil. It fills parts[r] with member r's data, and leaves this member's own entry
	// alone. Lengths are in bytes and agreed in advance. Any length may be 0, and all parts are empty on a member that
	// only sends. width is the size of one element. tag identifies the collective within its attempt. Every member must
	// pass the same sequence of (tag, takes) pairs.
	//
	// AllGather returns two functions without blocking. wait() blocks until all parts have arrived; they then belong to
	// the caller. given() blocks until every receiver has this member's data, which must not change until then.
	AllGather(ctx context.Context, tag uint32, width int, mine []byte, takes []bool,
		parts [][]byte) (wait, given func() error)

	// Give sends parts[r], made of 4-byte elements, to the sink of every other member r. Empty parts are not sent. kind
	// and tag identify the data. count is the number of microbatches summed in it, at least 1.
	//
	// Give returns at once, even when called from a Sink's Done. wait blocks until all parts are acknowledged; they
	// must not change until then.
	Give(ctx context.Context, kind Kind, tag uint32, parts [][]byte, count int) (wait func() error)

	// SetPhase tells the others what this member is doing. It is cheap. See Point.
	SetPhase(phase string, unit int)

	// Untimed reports progress on work outside a step: a checkpoint, the evaluation or the final model. The others
	// derive their deadlines from step times, so this tells them to keep waiting. It is cheap, and any goroutine may
	// call it.
	Untimed()

	// Speed returns this member's total send rate in bytes per second, or 0 if it is unknown.
	Speed() float64
}

// TimedComm is a Comm that times its transfers. The leader uses these times to find slow links.
type TimedComm interface {
	Comm
	// InFlight returns, by rank, how long gradients and sums were in flight to that member in the current attempt.
	InFlight() []time.Duration
}

// Kind identifies the data passed to a Sink.
type Kind uint8

const (
	Gradient   Kind = iota + 1 // a member's sum of a unit's gradient, for the owner; the tag is the unit or its slice
	BackupSum                  // an owner's sum of all members' gradients, for its backups; see backup.go for the tag
	FillData                   // the state of a range, for its new holder; the tag is the range
	Activation                 // a leg's output or its gradient, for the next leg of a pipeline; see route.go for the tag
)

// Sink receives what other members send with Give. It may be called from several goroutines at once. Add is called once
// per (kind, tag, source, chunk), after the checksum is verified. Done is called once per (kind, tag, source), after
// the last Add. data is valid only during the call. offset counts 4-byte elements from the start of the part. The
// caller must not hold any lock that Give needs.
type Sink interface {
	Add(kind Kind, tag, source, offset int, data []byte) error
	Done(kind Kind, tag, source, count int) error
}

// Entry is a log entry that ends one attempt and begins the next.
type Entry struct {
	Fence   uint64 // names the next attempt
	Kind    EntryKind
	Payload []byte  // the encoded Outcome of the latest Commit, Retry or Done; nil before the first
	Work    []int64 // for the next attempt, by rank: see Deal
	Fills   []Fill  // for the next attempt
	View    *View   // the new view, if this entry begins one
}

// EntryKind is the kind of a log entry that ends an attempt.
type EntryKind uint8

const (
	EntryCommit EntryKind = iota + 1 // the step is final: update
	EntryRetry                       // the same step again, with other exponents or after an evaluation
	EntryDone                        // the run is over
	EntryView                        // the same step again, in another view
	EntryLate                        // the same step again, with the work dealt differently
)

// View describes the current members, by rank, and which of Layout.Ranges each one holds. A range's holders are its
// owner and its backups; only they have its state.
type View struct {
	Fence     uint64 // log index of the entry that began the view
	Rank      int    // this member's rank; -1 if it is not in the view
	Size      int    // number of members
	Owner     []int  // by range: the owner's rank
	Backups   [][]int
	Exporting bool   // some member wants the final parameters, see Config.Export
	Standby   bool   // this member holds nothing and will be given nothing
	Spared    bool   // this member doesn't need the final parameters: its Config.Export isn't called
	Keepers   []int  // the ranks that need them; nil means that they go to all
	NoFiles   []bool // by rank: stores no checkpoints (a browser, for example); nil means all store them
	Viewers   []int  // the ranks that have a Config.Viewer
}

// Fill tells the owner of a range to send its state to rank To during an attempt. Once the attempt is committed, To is
// a backup of the range.
type Fill struct{ Range, To int }

// Point is a moment in a member's work, see Config.At.
type Point struct {
	Step  int
	Phase string
	Unit  int // -1 if no unit is involved

	// Before a pass in a pipeline: how many passes of a stage over a microbatch this member has computed, and how many it
	// has in all. Otherwise both are 0.
	Done, Passes int
}

// Phases of a Point.
const (
	PhaseGather     = "gather"     // before waiting for a unit, or before requesting the first one
	PhaseForward    = "forward"    // before a stage's forward pass
	PhaseBackward   = "backward"   // before a stage's backward pass
	PhaseReduce     = "reduce"     // before sending a unit's gradient, and before waiting for this member's sums
	PhaseReady      = "ready"      // the work is done, but Ready has not been sent
	PhaseCommit     = "commit"     // the log has committed the step, but it is not applied here yet
	PhaseUpdate     = "update"     // before a unit's update
	PhaseFill       = "fill"       // before a range is given to or expected from another member
	PhaseCheckpoint = "checkpoint" // before this member saves its part of a checkpoint
	PhaseEvaluate   = "evaluate"   // before an evaluation

	// These are passed to SetPhase, but not to Config.At.
	phaseData        = "data"        // while reading samples
	phaseActivations = "activations" // while waiting for other legs of a pipeline
)

// Forward is the former name of BackupSum. It has nothing to do with the forward pass.
//
// Deprecated: Use BackupSum.
const Forward = BackupSum
