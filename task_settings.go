package shoal

import (
	"fmt"

	"shoal/fsdp"
	"shoal/internal/device"
	"shoal/internal/place"
	"shoal/kernel"
	"shoal/model"
	log "shoal/swarm/member"
)

// training returns the engine settings that all members share.
func (t *task) training() fsdp.Config {
	mesh := t.run.Mesh
	return fsdp.Config{
		Model: t.model, Hyper: t.hyper(), Frozen: t.frozen, AuditEvery: mesh.AuditEvery,
		Strategy: fsdp.Strategy(mesh.Strategy), KeepGathered: t.keepsGathered(), Recompute: fsdp.Recompute(mesh.Recompute),
		ParamType: t.paramType(), Train: t.data, Eval: t.eval, Order: t.order,
	}
}

// mostKept is the largest model, in bytes, that mesh.reshard: auto keeps gathered. Every device can spare this much,
// and it saves one gather per unit.
const mostKept = 64 << 20

// keepsGathered applies mesh.reshard. It reports whether a gathered unit stays in memory from the forward pass to the
// backward pass, which is the opposite of resharding it. fsdp/schedule.go acts on the result.
func (t *task) keepsGathered() bool {
	mesh := t.run.Mesh
	if mesh.Strategy != string(fsdp.FSDP) || mesh.Reshard != "auto" {
		return mesh.Reshard == "false"
	}
	return 4*fsdp.NewLayout(t.model, t.frozen).Parameters() <= mostKept
}

// paramType returns the type in which parameters are sent and used (precision.params).
func (t *task) paramType() kernel.DType {
	if t.run.Precision.Params == "fp32" {
		return kernel.F32
	}
	return kernel.BF16
}

// hashEvery is the number of steps between two state hashes in the report.
const hashEvery = 10

// hyper returns the run file's hyperparameters.
func (t *task) hyper() fsdp.Hyper {
	r := t.run.Train
	return fsdp.Hyper{
		Steps: r.Steps, Microbatch: r.Microbatch, Batch: r.Batch, Seed: r.Seed,
		LR: r.LR, MinLR: r.MinLR, Schedule: r.Schedule, Warmup: r.Warmup,
		WeightDecay: r.WeightDecay, Clip: r.Clip, Beta1: r.Beta1, Beta2: r.Beta2, Eps: r.Eps,
		HashEvery: hashEvery, Reduce: fsdp.Format(t.run.Precision.Reduce),
	}
}

// prepareModel applies mesh.wrap and train.frozen to a model.
func prepareModel(m model.Model, run RunFile) (wrapped model.Model, frozen func(name string) bool, err error) {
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

// seen returns the engine settings of the member that has view v.
func (t *task) seen(v *fsdp.View) fsdp.Config {
	c := t.training()
	c.Backups, c.Start.View = t.backups(), v
	return c
}

// computes returns what the run requires of each peer's device, given the number of peers.
func (t *task) computes(peers int) device.Config {
	p := t.run.Precision
	c := device.Config{Inexact: !p.Exact, Fast: p.Compute == "bf16", Offload: t.run.Mesh.Offload == "cpu"}
	train := t.seen(&t.equals(peers)[0])
	c.Need = onCard(&train, c.Offload)
	return c
}

// timing returns the timeouts that mesh.timing selects.
func timing(name string) log.Timing {
	if name == "wan" {
		return log.WAN()
	}
	return log.LAN()
}

// backups returns how many members should hold each range besides its owner.
func (t *task) backups() int {
	if t.run.Mesh.Strategy == string(fsdp.DDP) {
		return place.All
	}
	return t.run.Mesh.Backups
}

// copies returns how many backups each range actually gets, given the number of members.
func (t *task) copies(members int) int {
	if b := t.backups(); b >= 0 {
		return min(b, members-1)
	}
	return members - 1
}

// standby reports whether slow peers may stand by. They may not if the result depends on who computes what, because
// timing would then change the result.
func (t *task) standby() bool {
	return t.run.Mesh.Standby != "never" && fsdp.Format(t.run.Precision.Reduce).Exact()
}
