package task

import (
	"fmt"
	"time"

	"shoal/fsdp"
	"shoal/internal/device"
	"shoal/internal/place"
	"shoal/kernel"
	"shoal/model"
	"shoal/runfile"
	"shoal/swarm"
	"shoal/swarm/member"
)

// This file turns the run file's keys into settings for the engine, the device and the run's log, in that order.

// EngineConfig returns the engine settings that all members share.
func (t *Task) EngineConfig() fsdp.Config {
	mesh := t.Run.Mesh
	return fsdp.Config{
		Model: t.Model, Base: t.unplacedBase(), Hyper: t.hyper(), Frozen: t.Frozen, AuditEvery: mesh.AuditEvery,
		Strategy: fsdp.Strategy(mesh.Strategy), KeepGathered: t.keepsGathered(), Recompute: fsdp.Recompute(mesh.Recompute),
		ParamType: t.ParamType(), Train: t.Data, Eval: t.Eval, Order: t.Order, InFlight: mesh.InFlight,
	}
}

// maxKept is the largest model, in bytes, that mesh.reshard: auto keeps gathered. Every device can spare this much,
// and it saves one gather per unit.
const maxKept = 64 << 20

// keepsGathered applies mesh.reshard. It reports whether a gathered unit stays in memory from the forward pass to the
// backward pass, which is the opposite of resharding it. fsdp/schedule.go acts on the result.
func (t *Task) keepsGathered() bool {
	mesh := t.Run.Mesh
	switch s := fsdp.Strategy(mesh.Strategy); {
	case s == fsdp.Central:
		return true
	case s != fsdp.FSDP && s != fsdp.Pipeline || mesh.Reshard != "auto":
		return mesh.Reshard == "false"
	}
	return 4*t.Layout().Parameters() <= maxKept
}

// ParamType returns the type in which parameters are sent and used (precision.params).
func (t *Task) ParamType() kernel.DType {
	if t.Run.Precision.Params == "fp32" {
		return kernel.F32
	}
	return kernel.BF16
}

// hashEvery is the number of steps between two state hashes in the report.
const hashEvery = 10

// hyper returns the run file's hyperparameters.
func (t *Task) hyper() fsdp.Hyper {
	r := t.Run.Train
	if t.Eval == nil {
		r.EvalEvery = 0
	}
	return fsdp.Hyper{
		Steps: r.Steps, Microbatch: r.Microbatch, Batch: r.Batch, Seed: r.Seed,
		LR: r.LR, MinLR: r.MinLR, Schedule: r.Schedule, Warmup: r.Warmup,
		WeightDecay: r.WeightDecay, Clip: r.Clip, Beta1: r.Beta1, Beta2: r.Beta2, Eps: r.Eps,
		EvalEvery: r.EvalEvery, KeepBest: r.EvalEvery > 0 && r.Keep == "best",
		HashEvery: hashEvery, Reduce: fsdp.Format(t.Run.Precision.Reduce),
	}
}

// PrepareModel applies mesh.wrap and train.frozen to a model.
func PrepareModel(m model.Model, run runfile.Run) (wrapped model.Model, frozen func(name string) bool, err error) {
	if err := model.Validate(m); err != nil {
		return nil, nil, err
	}
	if err := fsdp.CheckFrozen(m, run.Train.Frozen); err != nil {
		return nil, nil, fmt.Errorf("train.%w", err) // err starts with "frozen: "
	}
	if frozen, err = fsdp.FrozenBy(run.Train.Frozen); err != nil {
		return nil, nil, err
	}
	wrapped, err = fsdp.Wrap(run.Mesh.Wrap).Apply(m)
	return wrapped, frozen, err
}

// EngineConfigFor returns the engine settings of the member that has view v.
func (t *Task) EngineConfigFor(v *fsdp.View) fsdp.Config {
	c := t.EngineConfig()
	c.Backups, c.Start.View = t.Backups(), v
	return c
}

// DeviceConfig returns what the run requires of each peer's device, given the number of peers.
func (t *Task) DeviceConfig(peers int) device.Config {
	p := t.Run.Precision
	c := device.Config{Inexact: !p.Exact, Fast: p.Compute == "bf16", Offload: t.Run.Mesh.Offload == "cpu"}
	if t.Run.Train.InRounds() { // an island needs the whole model
		peers = 1
	}
	train := t.EngineConfigFor(&t.EqualViews(peers)[0])
	if t.Base != nil {
		train.Base = t.Base.OnGPU(nil, 0)
	}
	rest, peak := fsdp.Need(&train)
	c.Need, c.Shards = peak-rest, rest
	return c
}

// SwarmConfig returns the settings for the run's log and streams that all members share, however they share the work.
func (t *Task) SwarmConfig() swarm.Config {
	mesh := t.Run.Mesh
	c := swarm.Config{Packing: t.Run.Wire.Packing, Timing: timing(mesh.Timing)}
	c.Timing.LostAfter = int(time.Duration(mesh.LostAfter) * time.Second / swarm.Tick)
	return c
}

// ShareRanges adds to c how the members of a sharded run hold the model between them.
func (t *Task) ShareRanges(c *swarm.Config) {
	c.Standby, c.Room, c.Backups, c.Ranges = t.standby(), t.room(), t.Backups(), t.Ranges()
	if t.Pipelined() {
		c.Legs = t.Legs
	}
}

// timing returns the timeouts that mesh.timing selects.
func timing(name string) member.Timing {
	if name == "wan" {
		return member.WAN()
	}
	return member.LAN()
}

// Backups returns how many members should hold each range besides its owner.
func (t *Task) Backups() int {
	if t.Run.Mesh.Strategy == string(fsdp.DDP) {
		return place.All
	}
	return t.Run.Mesh.Backups
}

// Copies returns how many backups each range actually gets, given the number of members.
func (t *Task) Copies(members int) int {
	if b := t.Backups(); b >= 0 {
		return min(b, members-1)
	}
	return members - 1
}

// standby reports whether slow peers may be put on standby. That is not allowed if the result depends on who computes
// what, because timing would then change the result. In a pipeline, a slow peer just gets fewer blocks.
func (t *Task) standby() bool {
	return t.Run.Mesh.Standby != "never" && fsdp.Format(t.Run.Precision.Reduce).Exact() && !t.Pipelined()
}
