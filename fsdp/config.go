package fsdp

import (
	"context"
	"fmt"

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

	// These two need a View with the right owners.
	Pipeline Strategy = "pipeline" // whole units, which their owners compute; activations travel, see route.go
	Central  Strategy = "central"  // nothing: one member owns everything, as in PyTorch's DataParallel
)

// whole lists what a strategy keeps unsharded on every member, in addition to the member's own ranges.
type whole struct{ params, gradients bool }

var strategies = map[Strategy]whole{
	FSDP:  {},
	Zero2: {params: true},
	Zero1: {params: true, gradients: true},
	DDP:   {}, // everybody holds everything, see View

	Pipeline: {},
	Central:  {},
}

// Recompute selects which activations a stage keeps for its backward pass. It does not affect the result.
type Recompute string

const (
	RecomputeAuto   Recompute = "auto"   // keep inner activations while they fit Config.ActivationBudget
	RecomputeAlways Recompute = "always" // keep only a stage's input
	RecomputeNever  Recompute = "never"  // keep everything, see model.Ctx.KeepAll
)

// Config is what one member needs to train. Model, Hyper, Strategy, InFlight, KeepGathered, ParamType, Order,
// Sizes, SaveEvery, AuditEvery and the data sets must be the same on every member.
type Config struct {
	Model  model.Model
	Device kernel.Device
	Comm   Comm
	Start  Entry // the entry that began this member's first view; it has a Payload if the run is already under way
	Hyper  Hyper
	Frozen func(name string) bool // parameters that never change; nil means none
	Base   Base                   // needed if a stage of Model has base tensors

	Strategy         Strategy
	InFlight         int  // under Pipeline: the most microbatches on their way; 0 means twice the legs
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
	Sizes Sizes                // zero if all samples take equally long; the leader's Decider must have the same

	// Initial, if set, replaces the model's initial parameters. It fills dst with a tensor's values, starting at
	// element first.
	Initial func(name string, first int, dst []float32) error

	// Resume, if set, is the checkpoint to resume from. It overrides any initial parameters. Its Position must be the
	// same on every member.
	Resume *Resume
	// Losses, StepHashes and Evaluations are the history before this member's first step. They go into the Result and
	// into checkpoints. If Losses is nil, a resumed run takes all three from Resume.
	Losses      []float64
	StepHashes  []StepHash
	Evaluations []Evaluation
	// SaveEvery is the number of steps between checkpoints; 0 means no checkpoints. Saver stores this member's parts.
	SaveEvery int
	Saver     Saver
	// Pause may be nil. Cancelling it on any member makes the run save a checkpoint and stop between two steps. See
	// Result.Paused.
	Pause context.Context
	// PauseAtOnce drops the current step instead of finishing it. Pause must then be cancelled on every member, or the
	// others would wait for this one's gradients.
	PauseAtOnce bool
	// KeepState makes Run leave this member's state whole when its context ends, for SaveHeld. Run then returns after
	// the current stage of a microbatch, not after the current op.
	KeepState bool
	// AuditEvery is the number of steps between audits, which compare the copies of each range. With 0, only
	// checkpoints are audited.
	AuditEvery int
	// Backups is the number of backups of each range; negative means all other members. Only Need reads it.
	Backups int

	// Export receives the final parameters, one tensor at a time (see View.Exporting and View.Spared). The values are
	// valid only during the call. The export starts over if a member is lost partway through.
	Export func(p model.Param, values []float32) error

	// Viewer, which may be nil, gets the parameters at evaluations and at the end, if it wants them. See View.Viewers.
	Viewer Viewer
	// Note, if set, returns up to 192 KiB for the next Ready, or nil. If the log decides that attempt, every member's
	// Told is called with them.
	Note func() []byte
	Told func(note []byte)
	// Credit, if set, is called when a step is committed, before its checkpoint is saved. It gets each rank's samples, in
	// the view with this fence. In a pipeline, the legs share a sample by the size of their weights.
	Credit func(step int, fence uint64, samples []float64)
	// Story, if set, returns text for checkpoints to keep. See Resume.Story.
	Story func() []byte

	// Progress, if set, is called after each Commit and Retry with the losses and hashes of all steps so far. The
	// engine never modifies these slices afterwards.
	Progress func(o *Outcome, losses []float64, hashes []StepHash)
	Computed func(samples int64)  // called after each Commit with the number of samples computed here; may be nil
	Trace    func(Event)          // called from several goroutines; may be nil
	Stats    func(*Result) []byte // this member's row for everybody's report; may be nil
	At       func(Point)          // called by the engine's goroutine at each Point, to inject faults; may be nil
}

// Hyper holds the training settings that every member must agree on.
type Hyper struct {
	Steps       int     // optimizer steps of the run
	Microbatch  int     // samples per microbatch
	Batch       int     // samples per global batch
	LR          float64 // peak learning rate
	MinLR       float64 // where a cosine schedule ends
	Schedule    string  // "cosine" or "constant", after the warmup
	Warmup      int     // steps of linear warmup
	WeightDecay float64 // decoupled, per unit of learning rate
	Clip        float64 // largest norm of the mean gradient; 0 means no clipping
	Beta1       float64
	Beta2       float64
	Eps         float64
	Seed        uint64
	HashEvery   int    // steps between recorded state hashes; 0 means only the last
	Reduce      Format // how gradients are summed; empty means Fixed32

	// EvalEvery, if positive, evaluates Config.Eval before the first step, at this interval, and after the last step.
	EvalEvery int
	// KeepBest makes Config.Export receive the parameters with the lowest loss in those evaluations, not the last ones.
	// Each holder keeps a second copy of its trained parameters for this.
	KeepBest bool

	// Island, if set, says that Batch and Config.Order describe one island's slice of a larger batch. The value is the
	// island's number, from 0. Islands round with different random numbers, and never end the run with ErrNotFinite.
	Island *int
}

// firstMicrobatch returns the number that the first microbatch has in the batch of all islands.
func (h *Hyper) firstMicrobatch() int {
	if h.Island == nil {
		return 0
	}
	return *h.Island * len(microbatches(h.Batch, h.Microbatch))
}

func (c *Config) validate() error {
	if err := model.Validate(c.Model); err != nil {
		return err
	}
	if c.Base == nil && len(model.BaseTensors(c.Model)) > 0 {
		return fmt.Errorf("fsdp: the model has base tensors, but Config.Base is nil")
	}
	if c.Start.View == nil {
		return fmt.Errorf("fsdp: the first entry has no view")
	}
	if err := c.Hyper.Reduce.valid(); err != nil {
		return err
	}
	if _, ok := strategies[c.Strategy]; !ok {
		return fmt.Errorf("fsdp: strategy %q: want fsdp, zero2, zero1, ddp, pipeline or central", c.Strategy)
	}
	if c.InFlight < 0 {
		return fmt.Errorf("fsdp: %d microbatches in flight: want 0 or more", c.InFlight)
	}
	if c.Strategy == Pipeline {
		if err := CheckPipeline(c); err != nil {
			return fmt.Errorf("fsdp: %w", err)
		}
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
