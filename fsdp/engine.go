package fsdp

import (
	"errors"
	"sync"
	"time"

	"shoal/kernel"
	"shoal/model"
)

// Result describes a finished run. It is equal on all members, except for the fields about this member's own work.
type Result struct {
	Losses     []float64
	StepHashes []StepHash // in the order of steps
	StateHash  string
	EvalLoss   float64
	EvalCount  int64 // held-out labels
	Correct    int64
	MemberRows [][]byte // what Config.Stats returned, in rank order

	Evaluations []Evaluation  // those of Hyper.EvalEvery, in the order of steps
	Best        *Evaluation   // with Hyper.KeepBest: the step that Config.Export received; nil if no loss was finite
	Evaluating  time.Duration // spent on Evaluations; not part of Wall

	RunSamples int64 // samples in all committed steps since the run began or resumed

	Missed int64       // how many of RunSamples came before this member's first step
	Views  []ViewStart // the views that this member was in

	Paused bool   // the run stopped before it was finished
	Saved  *Saved // if Paused: the checkpoint of the last step; nil if no step was taken

	Rank     int
	Owned    int   // parameters that this member owns
	Samples  int64 // samples computed here in committed steps
	Computed int   // committed steps in which this member computed samples
	Retries  int
	Skipped  int           // steps without an update because a gradient was not finite
	Wall     time.Duration // first attempt to last commit
	First    time.Duration // the part of Wall up to the first commit, which includes start-up
	Steps    int           // committed steps that this member took part in after its first
	Times    Times         // the breakdown of Wall - First, failed attempts included
	// Timeline holds up to MaxEvents events of the step that TimelineStep selects, from the previous commit (time 0) to
	// that step's commit. It is empty unless this member saw both commits.
	Timeline []Event

	// Memory at rest, measured between two steps.
	ParameterBytes, GradientBytes, OptimizerBytes, BackupBytes int64
}

// ViewStart is a view and the step with which it began.
type ViewStart struct {
	Fence      uint64
	Step, Size int
}

// ErrLeft is returned by Run when the other members continue without this one.
var ErrLeft = errors.New("fsdp: this member is not in the new view")

// ErrRestored is returned by Run when the run has rolled back to a checkpoint. This engine's state is obsolete; the
// caller must start a new engine from that checkpoint.
var ErrRestored = errors.New("fsdp: the run resumes from a checkpoint")

// ErrBehind is returned by Run when a member on standby has missed steps. The caller must start a new engine from the
// latest entry, as a newcomer would.
var ErrBehind = errors.New("fsdp: this member has missed steps")

// Engine is one member's state. It belongs to the goroutine that calls Run; only the Sink is called by others.
type Engine struct {
	cfg       Config
	peers     Collectives // cfg.Comm without its log
	dev       *tracker
	layout    *Layout
	decider   *Decider
	format    format
	stages    []model.Stage
	lowest    int   // the backward pass ends with this stage, because no earlier one has trained parameters
	sunk      []int // by stage: the tensor whose gradient is computed in slices, or -1
	train     schedule
	eval      schedule
	window    window
	clock     time.Time
	res       *Result
	watch     stopwatch
	lane      lane
	decidedAt time.Duration // when this member learned how the last attempt ended

	// Scratch memory, reused from step to step.
	spare        byteList
	batch        model.Batch // the samples read last
	loaded       work        // the microbatches loaded last
	microbatches []*microbatch
	params       []kernel.Buffer // the current stage's parameters
	maxima       []float32       // the largest magnitude in each of their gradients
	adding       []sync.Mutex    // by tensor: held while a microbatch's gradient is added to the sum

	place  *placement // who holds what in the current view
	owners []int      // that view's, which place has too unless backups stand in (standin.go)
	rank   int
	units  []*unit

	fence   uint64
	work    []int64  // what a microbatch costs each member, for Deal
	fills   []Fill   // the fills that the log assigns to this attempt
	attempt *attempt // the current attempt, or the one that just ended
	last    *Outcome // the last that was applied; nil before the first
	step    int
	retries int     // Retry entries for this step so far; equals Outcome.Attempt
	exps    []int16 // by tensor: the exponents for this attempt's sums, see fixed.go

	// What the next Ready reports about the state before this step. See describeState.
	unreported bool
	cover      [][]Node
	audit      []byte
	saved      *savedPart
	finishing  time.Duration // what Saver.Finish took last time
	computed   int64         // samples of the last Ready

	torn error // why applying an entry has failed, which may have changed a part of the state

	checking bool // this attempt checks claims
	pausing  bool // the log has announced a pause
}

// NewEngine checks cfg and initializes the ranges that this member holds.
func NewEngine(cfg Config) (*Engine, error) { return newEngine(cfg, cfg.Comm) }

func newEngine(cfg Config, peers Collectives) (*Engine, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	e := &Engine{cfg: cfg, peers: peers, dev: newTracker(cfg.Device), layout: NewLayout(cfg.Model, cfg.Frozen),
		stages: cfg.Model.Stages(), clock: time.Now(), res: &Result{}}
	order := cfg.Order
	e.decider = &Decider{Layout: e.layout, Hyper: cfg.Hyper, Sizes: cfg.Sizes, Strategy: cfg.Strategy,
		BatchSize: func(s int) int { return len(order(s)) }}
	e.adding = make([]sync.Mutex, len(e.layout.Tensors))
	e.format = newFormat(&e.cfg.Hyper, e.layout, e.dev.Meter())
	units := e.layout.unitOf
	e.train = newSchedule(units, true, cfg.KeepGathered).sliced(e.layout)
	e.eval, e.window = newSchedule(units, false, false).sliced(e.layout), e.layout.window()
	for i := range e.layout.Units {
		e.units = append(e.units, &unit{UnitLayout: e.layout.Units[i], given: map[int][]byte{}})
	}
	for stage := range e.stages {
		e.sunk = append(e.sunk, e.cfg.sunk(e.layout, stage))
	}
	e.lowest = e.layout.lowest()
	if err := e.start(); err != nil {
		return nil, err
	}
	return e, e.dev.Sync()
}

// at announces that this member has reached a Point.
func (e *Engine) at(phase string, unit int) { e.reach(Point{Step: e.step, Phase: phase, Unit: unit}) }

func (e *Engine) reach(p Point) {
	e.peers.SetPhase(p.Phase, p.Unit)
	if e.cfg.At != nil {
		e.cfg.At(p)
	}
}
