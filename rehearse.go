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

// travel holds the network times of a step, in seconds.
type travel struct {
	bytes float64 // to send all bytes back to back
	back  float64 // the part of that for gradients and sums, which must wait for the backward pass
	start float64 // until the first byte of the first unit arrives; later units are prefetched
	first float64 // until the whole first unit has arrived and computing can start
	last  float64 // to send the last gradient, after computing has ended
	end   float64 // for the messages that commit the step
	// pause is the fraction of the compute time during which the link is idle. If gathered units are kept, nothing
	// travels between the arrival of the last unit and its gradient.
	pause float64
}

const (
	bitsPerByte = 8
	framing     = 1.05 // link bytes per stream byte, due to Ethernet, IP, TCP and TLS headers
)

func (t *task) travel(cfg *PlanConfig, views []fsdp.View, f forecast, packed float64) travel {
	c := t.seen(&views[0])
	first, last, gathers := fsdp.Edges(&c)
	byteTime, way := framing*packed*bitsPerByte/cfg.Link, cfg.Latency.Seconds()
	pause := 0.0
	if c.KeepGathered {
		pause = 1 / float64(len(c.Model.Units()))
	}
	return travel{
		pause: pause,
		bytes: byteTime * f.received,
		back:  byteTime * float64(fsdp.Reduced(&c)),
		start: way * float64(min(1, gathers)),
		first: byteTime*float64(first) + way*float64(min(1, gathers)),
		last:  byteTime * float64(last),
		end:   way * float64(messages(cfg.Peers)),
	}
}

// messages returns the number of sequential messages between the last gradient and the step's commit on all peers.
func messages(peers int) int {
	if peers == 1 {
		return 0
	}
	n := 4 // the gradient, its sum for the backups or its acknowledgement, Ready, the commit
	if peers > 2 {
		n += 2 // the other voters receive and acknowledge the log entry
	}
	return n
}

// step returns the duration of a step. Transfer and computation overlap, so the slower one counts, plus whatever can't
// overlap with it: the first and last transfer, or the update. No gradients travel during the forward pass, which is a
// third of the computation.
func (n travel) step(r rehearsed) float64 {
	travelling := max(n.start+n.bytes, n.first+r.step/3+n.back) + n.pause*r.step + r.update
	return max(n.first+r.step+n.last, travelling) + n.end
}
