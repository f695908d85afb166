package predict

import (
	"cmp"
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"shoal/fsdp"
	"shoal/internal/device"
	"shoal/internal/sysinfo"
	"shoal/internal/task"
	"shoal/kernel"
)

// Config describes the planned peers and their network, like shoal.PlanConfig with the defaults filled in.
type Config struct {
	task.Hardware
	Peers, Here int
	Workers     int     // on islands: devices that only compute
	WorkerSpeed float64 // relative to a peer
	Link        float64 // bits per second
	Shared      bool    // Link is one peer's share of a network on which only one can send at a time
	Latency     time.Duration
	MeasureFor  time.Duration
}

// Rehearsal holds the measurements of a peer's step.
type Rehearsal struct {
	Backend      string
	Card         int64   // bytes that were free on the GPU; 0 without one
	Offload      bool    // the shards are kept in main memory, not on the GPU
	Share        int     // microbatches per step
	Peak         int64   // bytes that the measured step needs on top of the resting state; see Memory
	Step, Update float64 // seconds for a whole step, and for its update alone
	Packed       float64 // fraction of the bytes left after packing
	Packing      float64 // cost of packing in core-seconds per byte

	microbatch float64   // the seconds of Step that each microbatch takes
	formulas   *workload // nil if the task itself was rehearsed
}

// Scaled reports whether only a part of the task was measured.
func (r *Rehearsal) Scaled() bool { return r.formulas != nil }

// offer returns how much of an offer the rehearsed device can use.
func (r *Rehearsal) offer(cfg *Config) int64 {
	if r.Card > 0 && !r.Offload {
		return min(cfg.Memory, r.Card/int64(cfg.Here))
	}
	return cfg.Memory
}

// Rehearse measures a step of the peers with these views. If that would take much time or memory, it measures a part.
func Rehearse(ctx context.Context, t *task.Task, cfg *Config, views []fsdp.View) (r Rehearsal, err error) {
	w, err := newWorkload(t, cfg.Peers, cfg.Cores)
	if err != nil {
		return r, err
	}
	need, use := task.Need(t, views), t.DeviceConfig(cfg.Peers)
	if _, budget := task.Spend(t, need, cfg.Memory); w.whole(t, cfg, need, budget) {
		return rehearseAll(ctx, t, cfg, views, use)
	}
	part, err := w.part(ctx, t, cfg)
	if err != nil {
		return r, err
	}
	small, err := newWorkload(part, cfg.Peers, cfg.Cores)
	if err != nil {
		return r, err
	}
	use.Memory = cfg.Memory // the real offer decides on offload
	roomy := *cfg
	roomy.Memory, views = cfg.room(), part.EqualViews(cfg.Peers)
	if cfg.Peers == 1 { // islands on one machine
		views = slices.Repeat(views, cfg.Here)
	}
	if cfg.Device != "" && cfg.Device != device.Auto { // a GPU that is too small is measured all the same
		use.Need, use.Shards = 0, 0
	}
	if r, err = rehearseAll(ctx, part, &roomy, views, use); err != nil {
		return r, err
	}
	_, budget := task.Spend(t, need, r.offer(cfg))
	_, smallBudget := task.Spend(part, task.Need(part, views), roomy.Memory)
	r.formulas = w
	r.scale(t, part, w.step(budget), small.microbatch(smallBudget))
	return r, nil
}

// rehearseAll runs the steps of cfg.Here peers on this machine. They wait for each other as in a real run. Peers that
// would get no microbatch are left out. It returns the median times and the highest memory use. If one peer fails, all
// stop.
func rehearseAll(ctx context.Context, t *task.Task, cfg *Config, views []fsdp.View,
	use device.Config) (r Rehearsal, err error) {
	n := cfg.Here
	var company *fsdp.Company
	if cfg.Peers > 1 { // islands don't wait for each other
		n = min(n, t.Microbatches())
		company = fsdp.NewCompany(n)
	}
	defer sysinfo.SpareProcs(n*(task.AllCores()+1) - task.AllCores())() // the threads of n separate processes
	list := make([]Rehearsal, n)
	all, ctx := errgroup.WithContext(ctx)
	for i := range list {
		all.Go(func() (err error) {
			list[i], err = rehearseOne(ctx, t, cfg, &views[i], use, company)
			return err
		})
	}
	if err := all.Wait(); err != nil {
		return r, err
	}
	slices.SortFunc(list, func(a, b Rehearsal) int { return cmp.Compare(a.Step, b.Step) })
	r = list[len(list)/2]
	for _, o := range list {
		r.Peak = max(r.Peak, o.Peak)
	}
	return r, nil
}

func rehearseOne(ctx context.Context, t *task.Task, cfg *Config, v *fsdp.View, use device.Config,
	company *fsdp.Company) (r Rehearsal, err error) {
	d, err := cfg.Open(use)
	if err != nil {
		return r, err
	}
	defer d.Close()
	d.OnFull = func(string) { d.Card = 0 }
	c := t.EngineConfigFor(v)
	c.Eval = nil
	most := cfg.Memory
	if d.Card > 0 {
		most = min(most, d.Card/int64(cfg.Here))
	}
	t.UseDevice(&c, d, d.Device, most)
	packing, err := newPackingTrial(t.Run.Wire.Packing, cfg)
	if err != nil {
		return r, err
	}
	carrier, err := newLoopback(ctx, v.Rank, v.Size)
	if err != nil {
		return r, err
	}
	defer carrier.Close()
	took, err := fsdp.Rehearse(ctx, c, cfg.MeasureFor, func(g fsdp.Given) (wait func() error) {
		if g.Early {
			packing.given(g)
		}
		return carrier.carry(g)
	}, company)
	if err != nil {
		return r, err
	}
	meter, left := c.Device.Meter(), time.Duration(took.Share-took.Microbatches)
	r = Rehearsal{Backend: c.Device.Name(), Card: d.Card, Offload: d.Offload, Share: took.Share,
		Update: took.Update.Seconds(), Step: (took.Step + left*took.Microbatch).Seconds(),
		microbatch: took.Microbatch.Seconds()}
	r.Packed, r.Packing = packing.result()
	rest := meter.Peak(kernel.Parameters) + meter.Peak(kernel.Gradients) +
		meter.Peak(kernel.Optimizer) + meter.Peak(kernel.Backups)
	r.Peak = meter.Most() - rest +
		meter.Peak(kernel.Activations)*int64(took.Share-took.Microbatches)/int64(took.Microbatches)
	return r, nil
}

// Alone measures one peer that trains alone. Its Step is 0 if the model doesn't fit.
func Alone(ctx context.Context, t *task.Task, cfg Config) (Rehearsal, error) {
	views := t.EqualViews(1)
	c := t.EngineConfigFor(&views[0])
	rest, need := fsdp.Need(&c)
	if need > cfg.Memory {
		return Rehearsal{}, nil
	}
	cfg.Peers, cfg.Here, cfg.MeasureFor = 1, 1, cfg.MeasureFor/2
	r, err := Rehearse(ctx, t, &cfg, views)
	// The sharded rehearsal succeeded, so an error means that the whole model is too large for one peer.
	if err != nil || r.Memory(t, rest, need, cfg.Memory).Peak > cfg.Memory {
		return Rehearsal{}, context.Cause(ctx)
	}
	return r, nil
}

// UsualMeasureFor is how long a plan measures steps. A test that makes dozens of plans shortens it.
var UsualMeasureFor = 3 * time.Second
