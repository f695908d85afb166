package fsdp

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"shoal/kernel"
	"shoal/model"
)

// Dataset is a list of samples.
type Dataset interface {
	// Len is the number of samples.
	Len() int
	// Spec describes one sample. It must equal the model's Sample.
	Spec() model.Spec
	// Read fills b with the samples of the given indices, in that order, reusing b's slices.
	Read(indices []int, b *model.Batch) error
}

// Strategy selects what is sharded.
type Strategy string

const (
	FSDP  Strategy = "fsdp"  // parameters, gradients and optimizer state (ZeRO-3)
	Zero2 Strategy = "zero2" // gradients and optimizer state; parameters stay whole, as Config.ParamType
	Zero1 Strategy = "zero1" // optimizer state
	DDP   Strategy = "ddp"   // nothing: every member is owner or backup of everything
)

// whole lists what a strategy keeps unsharded on every member, in addition to the member's own ranges.
type whole struct{ params, gradients bool }

var strategies = map[Strategy]whole{
	FSDP:  {},
	Zero2: {params: true},
	Zero1: {params: true, gradients: true},
	DDP:   {}, // everybody holds everything, see View
}

// Recompute selects which activations a stage keeps for its backward pass. It does not affect the result.
type Recompute string

const (
	RecomputeAuto   Recompute = "auto"   // keep inner activations while they fit Config.ActivationBudget
	RecomputeAlways Recompute = "always" // keep only a stage's input
	RecomputeNever  Recompute = "never"  // keep everything, see model.Ctx.KeepAll
)

// Config is what one member needs to train. Model, Hyper, Strategy, KeepGathered, ParamType, Order, SaveEvery,
// AuditEvery and the data sets must be the same on every member.
type Config struct {
	Model  model.Model
	Device kernel.Device
	Comm   Comm
	Start  Entry // the entry that began this member's first view; it has a Payload if the run is already under way
	Hyper  Hyper
	Frozen func(name string) bool // parameters that never change; nil means none

	Strategy         Strategy
	KeepGathered     bool // keep units gathered from forward to backward (mesh.reshard: false)
	Recompute        Recompute
	ActivationBudget int64        // bytes of activations that RecomputeAuto may keep; 0 means 1 GiB
	ParamType        kernel.DType // the precision in which parameters are sent and used: BF16 or F32

	// Offload means that Device stores this member's state outside the memory it computes in, as kernel/offload does.
	Offload bool

	// Ahead limits the bytes of parameters in flight, and separately the bytes of gradients. It keeps a high-latency
	// link busy when units are small; a few units are always allowed. 0 means 16 MiB. Slow links use a lower limit.
	Ahead int

	Train Dataset
	Eval  Dataset              // held-out samples; nil means no evaluation
	Order func(step int) []int // sample indices of step's global batch

	// Initial, if set, replaces the model's initial parameters. It fills dst with a tensor's values, starting at
	// element first.
	Initial func(name string, first int, dst []float32) error

	// Resume, if set, is the checkpoint to resume from. It overrides any initial parameters. Its Position must be the
	// same on every member.
	Resume *Resume
	// Losses and StepHashes are the history before this member's first step. They go into the Result and into
	// checkpoints. If Losses is nil, a resumed run takes both from Resume.
	Losses     []float64
	StepHashes []StepHash
	// SaveEvery is the number of steps between checkpoints; 0 means no checkpoints. Saver stores this member's parts.
	SaveEvery int
	Saver     Saver
	// Pause may be nil. Cancelling it on any member makes the run save a checkpoint and stop between two steps. See
	// Result.Paused.
	Pause context.Context
	// AuditEvery is the number of steps between audits, which compare the copies of each range. With 0, only
	// checkpoints are audited.
	AuditEvery int
	// Backups is the number of backups of each range; negative means all other members. Only Need reads it.
	Backups int

	// Export receives the final parameters, one tensor at a time (see View.Exporting and View.Spared). The values are
	// valid only during the call. If a member is lost during the export, it starts over.
	Export func(p model.Param, values []float32) error

	// Progress, if set, is called after each Commit and Retry with the losses and hashes of all steps so far. The
	// engine never modifies these slices afterwards.
	Progress func(o *Outcome, losses []float64, hashes []StepHash)
	Computed func(samples int64)  // called after each Commit with the number of samples computed here; may be nil
	Trace    func(Event)          // called from several goroutines; may be nil
	Stats    func(*Result) []byte // this member's row for everybody's report; may be nil
	At       func(Point)          // called by the engine's goroutine at each Point, to inject faults; may be nil
}

// Result describes a finished run. It is equal on all members, except for the fields about this member's own work.
type Result struct {
	Losses     []float64
	StepHashes []StepHash // in the order of steps
	StateHash  string
	EvalLoss   float64
	EvalCount  int64 // held-out labels
	Correct    int64
	MemberRows [][]byte // what Config.Stats returned, in rank order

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
	// Timeline holds up to MaxEvents events of TimelineStep, from the previous commit (time 0) to the step's own. It is
	// empty unless this member saw both commits.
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
	dev       *tracker
	layout    *Layout
	decider   *Decider
	format    format
	stages    []model.Stage
	train     schedule
	eval      schedule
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

	place *placement // who holds what in the current view
	rank  int
	units []*unit

	fence   uint64
	work    []int64  // what a microbatch costs each member, for Deal
	fills   []Fill   // the fills that the log assigns to this attempt
	attempt *attempt // the current attempt, or the one that just ended
	step    int
	retries int     // Retry entries for this step so far; equals Outcome.Attempt
	exps    []int16 // by tensor: the exponents for this attempt's sums, see fixed.go

	// What the next Ready reports about the state before this step. See describeState.
	unreported bool
	cover      [][]Node
	audit      []byte
	saved      *savedPart
	computed   int64 // samples of the last Ready

	checking bool // this attempt checks claims
	pausing  bool // the log has announced a pause
}

// NewEngine checks cfg and initializes the ranges that this member holds.
func NewEngine(cfg Config) (*Engine, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	e := &Engine{cfg: cfg, dev: newTracker(cfg.Device), layout: NewLayout(cfg.Model, cfg.Frozen),
		stages: cfg.Model.Stages(),
		clock:  time.Now(), res: &Result{}}
	order := cfg.Order
	e.decider = &Decider{Layout: e.layout, Hyper: cfg.Hyper, BatchSize: func(s int) int { return len(order(s)) }}
	e.adding = make([]sync.Mutex, len(e.layout.Tensors))
	e.format = newFormat(&e.cfg.Hyper, e.layout, e.dev.Meter())
	var units []int
	for _, s := range e.stages {
		units = append(units, s.Unit)
	}
	e.train = newSchedule(units, true, cfg.KeepGathered)
	e.eval = newSchedule(units, false, false)
	for i := range e.layout.Units {
		e.units = append(e.units, &unit{UnitLayout: e.layout.Units[i], given: map[int][]byte{}})
	}
	if err := e.start(); err != nil {
		return nil, err
	}
	return e, e.dev.Sync()
}

func (c *Config) validate() error {
	if err := model.Validate(c.Model); err != nil {
		return err
	}
	if c.Start.View == nil {
		return fmt.Errorf("fsdp: the first entry has no view")
	}
	if err := c.Hyper.Reduce.valid(); err != nil {
		return err
	}
	if _, ok := strategies[c.Strategy]; !ok {
		return fmt.Errorf("fsdp: strategy %q: want fsdp, zero2, zero1 or ddp", c.Strategy)
	}
	if c.Recompute != RecomputeAuto && c.Recompute != RecomputeAlways && c.Recompute != RecomputeNever {
		return fmt.Errorf("fsdp: recompute %q: want auto, always or never", c.Recompute)
	}
	if c.ParamType == kernel.I32 {
		return fmt.Errorf("fsdp: parameters travel as bf16 or fp32, not %v", c.ParamType)
	}
	if got, want := c.Train.Spec(), c.Model.Sample(); got != want {
		return fmt.Errorf("fsdp: the data has %+v per sample, the model wants %+v", got, want)
	}
	if c.Train.Len() == 0 {
		return fmt.Errorf("fsdp: the data set is empty")
	}
	if c.ActivationBudget == 0 {
		c.ActivationBudget = 1 << 30
	}
	return nil
}

// Run trains until the run is done. It returns early if the others continue without this member (ErrLeft), the run
// rolls back to a checkpoint (ErrRestored), ctx is cancelled, or something fails.
func (e *Engine) Run(ctx context.Context) (*Result, error) {
	start := e.now()
	e.startTiming(start)
	defer context.AfterFunc(ctx, func() { e.dev.Cancel(context.Cause(ctx)) })()
	for {
		step := e.step
		entry, err := e.runAttempt(ctx)
		if err != nil {
			return nil, err
		}
		if done, err := e.apply(entry); err != nil {
			if errors.Is(err, ErrLeft) {
				return e.res, err
			}
			return nil, err
		} else if done {
			return e.res, nil
		}
		if e.step > step {
			e.timeStep(e.now(), start)
		}
	}
}

// at announces that this member has reached a Point.
func (e *Engine) at(phase string, unit int) {
	e.cfg.Comm.SetPhase(phase, unit)
	if e.cfg.At != nil {
		e.cfg.At(Point{Step: e.step, Phase: phase, Unit: unit})
	}
}
