package shoal

import (
	"cmp"
	"context"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"shoal/fsdp"
	"shoal/internal/sysinfo"
	"shoal/kernel"
)

// rehearsed holds the measurements of a peer's step.
type rehearsed struct {
	Backend      string
	Card         int64   // bytes that were free on the GPU; 0 without one
	Offload      bool    // the shards are kept in main memory, not on the GPU
	Share        int     // microbatches per step
	Peak         int64   // bytes that a step needs on top of the resting state
	Step, Update float64 // seconds for a whole step, and for its update alone
	Packed       float64 // fraction of the bytes left after packing
	Packing      float64 // cost of packing in core-seconds per byte
}

// rehearse runs the steps of cfg.Here peers on this machine. They wait for each other as in a real run. Peers that
// would get no microbatch are left out. It returns the median times and the highest memory use. If one peer fails, all
// stop.
func (t *task) rehearse(ctx context.Context, cfg *PlanConfig, views []fsdp.View) (r rehearsed, err error) {
	n := min(cfg.Here, t.Microbatches())
	defer sysinfo.SpareProcs(n*(allCores()+1) - allCores())() // the threads of n separate processes
	list, company := make([]rehearsed, n), fsdp.NewCompany(n)
	all, ctx := errgroup.WithContext(ctx)
	for i := range list {
		all.Go(func() (err error) {
			list[i], err = t.rehearseOne(ctx, cfg, &views[i], company)
			return err
		})
	}
	if err := all.Wait(); err != nil {
		return r, err
	}
	slices.SortFunc(list, func(a, b rehearsed) int { return cmp.Compare(a.Step, b.Step) })
	r = list[len(list)/2]
	for _, o := range list {
		r.Peak = max(r.Peak, o.Peak)
	}
	return r, nil
}

func (t *task) rehearseOne(ctx context.Context, cfg *PlanConfig, v *fsdp.View,
	company *fsdp.Company) (r rehearsed, err error) {
	d, err := openDevice(&Config{Device: cfg.Device, Cores: cfg.Cores, Kernel: cfg.Kernel, Memory: cfg.Memory},
		t.DeviceConfig(cfg.Peers))
	if err != nil {
		return r, err
	}
	defer d.Close()
	c := t.EngineConfigFor(v)
	c.Device, c.Offload, c.Eval = d.Device, d.Offload, nil
	most := cfg.Memory
	if d.Card > 0 {
		most = min(most, d.Card/int64(cfg.Here))
	}
	c.ActivationBudget = activationBudget(most, onCard(&c, d.Offload))
	packing, err := newPackingTrial(cfg)
	if err != nil {
		return r, err
	}
	carrier, err := newLoopback(ctx, v.Rank, v.Size)
	if err != nil {
		return r, err
	}
	defer carrier.Close()
	took, err := fsdp.Rehearse(ctx, c, cfg.measureFor, func(g fsdp.Given) (wait func() error) {
		if g.Early {
			packing.given(g)
		}
		return carrier.carry(g)
	}, company)
	if err != nil {
		return r, err
	}
	meter, left := c.Device.Meter(), time.Duration(took.Share-took.Microbatches)
	r = rehearsed{Backend: c.Device.Name(), Card: d.Card, Offload: d.Offload, Share: took.Share,
		Update: took.Update.Seconds(), Step: (took.Step + left*took.Microbatch).Seconds()}
	r.Packed, r.Packing = packing.result()
	rest := meter.Peak(kernel.Parameters) + meter.Peak(kernel.Gradients) +
		meter.Peak(kernel.Optimizer) + meter.Peak(kernel.Backups)
	r.Peak = meter.Most() - rest +
		meter.Peak(kernel.Activations)*int64(took.Share-took.Microbatches)/int64(took.Microbatches)
	return r, nil
}

// alone measures the samples per second of one peer that trains alone. It returns 0 if the model doesn't fit, or if
// only one peer is planned anyway.
func (t *task) alone(ctx context.Context, cfg PlanConfig) (float64, error) {
	views := t.EqualViews(1)
	if cfg.Peers == 1 || t.Forecast(views).Need > min(cfg.Memory, spareMemory(1)) {
		return 0, nil
	}
	cfg.Peers, cfg.Here, cfg.measureFor = 1, 1, cfg.measureFor/2
	r, err := t.rehearse(ctx, &cfg, views)
	if err != nil { // a part of the model has just worked, so the whole must be too large
		return 0, context.Cause(ctx)
	}
	return float64(len(t.Order(0))) / r.Step, nil
}
