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
	backend      string
	card         int64   // bytes that were free on the GPU; 0 without one
	offload      bool    // the shards are kept in main memory, not on the GPU
	share        int     // microbatches per step
	peak         int64   // bytes that a step needs on top of the resting state
	step, update float64 // seconds for a whole step, and for its update alone
	packed       float64 // fraction of the bytes left after packing
	packing      float64 // cost of packing in core-seconds per byte
}

// rehearse runs the steps of cfg.Here peers on this machine. They wait for each other as in a real run. Peers that
// would get no microbatch are left out. It returns the median times and the highest memory use. If one peer fails, all
// stop.
func (t *task) rehearse(ctx context.Context, cfg *PlanConfig, views []fsdp.View) (r rehearsed, err error) {
	n := min(cfg.Here, t.microbatches())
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
	slices.SortFunc(list, func(a, b rehearsed) int { return cmp.Compare(a.step, b.step) })
	r = list[len(list)/2]
	for _, o := range list {
		r.peak = max(r.peak, o.peak)
	}
	return r, nil
}

func (t *task) rehearseOne(ctx context.Context, cfg *PlanConfig, v *fsdp.View,
	company *fsdp.Company) (r rehearsed, err error) {
	d, err := openDevice(&Config{Device: cfg.Device, Cores: cfg.Cores, Kernel: cfg.Kernel, Memory: cfg.Memory},
		t.computes(cfg.Peers))
	if err != nil {
		return r, err
	}
	defer d.Close()
	c := t.seen(v)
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
	took, err := fsdp.Rehearse(ctx, c, cfg.about, func(g fsdp.Given) (wait func() error) {
		if g.Early {
			packing.given(g)
		}
		return carrier.carry(g)
	}, company)
	if err != nil {
		return r, err
	}
	meter, left := c.Device.Meter(), time.Duration(took.Share-took.Microbatches)
	r = rehearsed{backend: c.Device.Name(), card: d.Card, offload: d.Offload, share: took.Share,
		update: took.Update.Seconds(), step: (took.Step + left*took.Microbatch).Seconds()}
	r.packed, r.packing = packing.result()
	rest := meter.Peak(kernel.Parameters) + meter.Peak(kernel.Gradients) +
		meter.Peak(kernel.Optimizer) + meter.Peak(kernel.Backups)
	r.peak = meter.Most() - rest +
		meter.Peak(kernel.Activations)*int64(took.Share-took.Microbatches)/int64(took.Microbatches)
	return r, nil
}

// alone measures the samples per second of one peer that trains alone. It returns 0 if the model doesn't fit, or if
// only one peer is planned anyway.
func (t *task) alone(ctx context.Context, cfg PlanConfig) (float64, error) {
	views := t.equals(1)
	if cfg.Peers == 1 || t.forecast(views).need > min(cfg.Memory, spareMemory(1)) {
		return 0, nil
	}
	cfg.Peers, cfg.Here, cfg.about = 1, 1, cfg.about/2
	r, err := t.rehearse(ctx, &cfg, views)
	if err != nil { // a part of the model has just worked, so the whole must be too large
		return 0, context.Cause(ctx)
	}
	return float64(len(t.order(0))) / r.step, nil
}
