package fsdp

import (
	"context"
	"errors"
	"time"

	"shoal/internal/median"
)

// Rehearsal holds the measurements of Rehearse. Times are medians.
type Rehearsal struct {
	Share        int           // the most microbatches of a step that a member gets
	Microbatches int           // microbatches in a measured step: Share, or fewer if that would take too long
	Step         time.Duration // from one attempt to the next
	Microbatch   time.Duration // the part of Step that each microbatch takes
	Update       time.Duration // the part of Step that comes after its commit
}

// Given is data that a member sends to others, before packing.
type Given struct {
	Parameters bool   // false for a gradient
	Width      int    // bytes of an element
	Data       []byte // stays unchanged until the transfer is done
	To         []int  // ranks that get it
	Early      bool   // from an unmeasured step, with values typical of later steps
}

// Rehearse measures the steps of member c.Start.View.Rank on c.Device, as if in a mesh of equally fast members. It runs
// for roughly the duration about, and for at least one step. If the work doesn't divide evenly, this member gets the
// larger share.
//
// The other members are simulated. Their data is made up, and arrives when this member's matching data would. The
// resulting state is meaningless, but the work and memory are realistic.
//
// carry stands in for the network: its wait blocks until all receivers have the data. If carry is nil, transfers take
// no time. company, if not nil, synchronizes members that rehearse at the same time. Errors come from NewEngine, the
// data, the device or ctx.
func Rehearse(ctx context.Context, c Config, about time.Duration, carry func(Given) (wait func() error),
	company *Company) (*Rehearsal, error) {
	if err := c.validate(); err != nil {
		return nil, err
	}
	layout := NewLayout(c.Model, c.Frozen)
	p, err := newPlacement(layout, c.Start.View)
	if err != nil {
		return nil, err
	}
	c.Hyper.Steps, c.Hyper.HashEvery, c.Hyper.EvalEvery, c.SaveEvery, c.AuditEvery = 1<<30, 0, 0, 0, 0
	c.Hyper.LR, c.Hyper.MinLR, c.Hyper.Schedule = 0, 0, "constant" // nothing is learnt
	r := newRehearsal(p, c.Order(0), c.Hyper.Microbatch)
	r.decider = &Decider{Layout: layout, Hyper: c.Hyper, BatchSize: func(step int) int { return len(r.order(step)) }}
	r.clock.about, r.network, r.company = about, carry, company
	c.Comm, c.Order, c.Start.Work = r, r.order, r.work
	e, err := NewEngine(c)
	if err != nil {
		return nil, err
	}
	defer company.leave(p.Rank)
	r.clock.start = time.Now()
	if _, err = e.Run(ctx); !errors.Is(err, errRehearsed) {
		return nil, err
	}
	return &Rehearsal{Share: r.share, Microbatches: r.own, Step: median.High(r.clock.steps),
		Microbatch: median.High(r.clock.costs), Update: median.High(r.clock.updates)}, nil
}

// Dealt deals a step to equally fast members. It returns, by rank, the samples of each microbatch.
func Dealt(c *Config, step, members int) [][][]int {
	order, dealt := c.Order(step), make([][][]int, members)
	all := microbatches(len(order), c.Hyper.Microbatch)
	x := (&Decider{Hyper: c.Hyper, Sizes: c.Sizes}).dealStep(step, len(all), make([]int64, members))
	for rank, s := range x.shares {
		for i := s.First; i < s.Last; i++ {
			m := all[x.number(i)]
			dealt[rank] = append(dealt[rank], order[m[0]:m[1]])
		}
	}
	return dealt
}

var errRehearsed = errors.New("fsdp: the rehearsal is over")

// rehearsalClock measures a member's steps, from one attempt to the next.
type rehearsalClock struct {
	about                 time.Duration // time budget for the whole rehearsal
	start, began, decided time.Time     // start of the rehearsal; start and decision of the attempt
	cost                  time.Duration // time per microbatch in the attempt
	steps, costs, updates []time.Duration
}

// stepped records the step that has just ended, and reports whether the time is up.
func (c *rehearsalClock) stepped() bool {
	now := time.Now()
	c.steps = append(c.steps, now.Sub(c.began))
	c.updates = append(c.updates, now.Sub(c.decided))
	c.costs = append(c.costs, c.cost)
	return now.Sub(c.start) >= c.about
}

// fits returns how many microbatches a step may have so that several steps fit in the time budget. It assumes that the
// attempt now ending had one.
func (c *rehearsalClock) fits() int { return int(c.about / 4 / max(1, time.Since(c.began))) }
