// Package trainer runs training steps on demand so that they can be timed. It uses an in-process run with one member.
package trainer

import (
	"context"
	"math"
	"time"

	"shoal/fsdp"
	"shoal/kernel"
	"shoal/kernel/offload"
	"shoal/model"
)

// Hyper holds the training settings. The learning rate is low so that many steps on one batch don't zero the gradients.
var Hyper = fsdp.Hyper{Steps: math.MaxInt32, LR: 1e-5, Schedule: "constant", WeightDecay: 0.05,
	Beta1: 0.9, Beta2: 0.95, Eps: 1e-8, Seed: 1}

// Trainer is a one-member run that takes steps on demand.
type Trainer struct {
	device kernel.Device
	base   fsdp.Base
	steps  chan int           // requests this many steps
	took   chan time.Duration // returns their total time
	left   int                // steps remaining in the current request
	start  time.Time          // when the current request began

	stop context.CancelFunc
	done chan struct{}
	err  error // valid once done is closed
}

// New starts training m on dev and returns after the first step. The trainer takes ownership of dev. Each batch is all
// of data, split into microbatches of the given size.
func New(m model.Model, data fsdp.Dataset, microbatch int, dev kernel.Device) (*Trainer, error) {
	return NewWithBase(m, nil, data, microbatch, dev)
}

// NewWithBase is New for a model with adapters.
func NewWithBase(m model.Model, b fsdp.Base, data fsdp.Dataset, microbatch int, dev kernel.Device) (*Trainer, error) {
	t := &Trainer{device: dev, base: b, steps: make(chan int), took: make(chan time.Duration), left: 1,
		done: make(chan struct{})}
	var ctx context.Context
	ctx, t.stop = context.WithCancel(context.Background())
	e, err := t.engine(ctx, m, data, microbatch)
	if err != nil {
		t.stop()
		dev.Close()
		return nil, err
	}
	go func() {
		defer close(t.done)
		_, t.err = e.Run(ctx)
	}()
	if _, err := t.wait(); err != nil {
		t.Close()
		return nil, err
	}
	return t, nil
}

func (t *Trainer) engine(ctx context.Context, m model.Model, data fsdp.Dataset, microbatch int) (*fsdp.Engine, error) {
	batch := data.Len()
	h := Hyper
	h.Batch, h.Microbatch = batch, microbatch
	d := &fsdp.Decider{Layout: fsdp.NewLayout(m, nil), Hyper: h, BatchSize: func(int) int { return batch }}
	mesh := fsdp.NewLocalMesh(d.Layout, []int64{1}, 0, d.Decide)
	begin, err := mesh.Enter(ctx, 0)
	if err != nil {
		return nil, err
	}
	all := make([]int, batch)
	for i := range all {
		all[i] = i
	}
	_, apart := t.device.(*offload.Device)
	return fsdp.NewEngine(fsdp.Config{Model: m, Base: t.base, Device: t.device, Offload: apart, Comm: mesh.Comm(0),
		Start: begin, Hyper: h, Strategy: fsdp.FSDP,
		Recompute: fsdp.RecomputeNever, ParamType: kernel.F32, Train: data,
		Order:    func(int) []int { return all },
		Progress: func(o *fsdp.Outcome, _ []float64, _ []fsdp.StepHash) { t.progress(ctx, o) }})
}

// progress runs between steps. After the last step of a request it blocks until the next request.
func (t *Trainer) progress(ctx context.Context, o *fsdp.Outcome) {
	if o.Kind != fsdp.EntryCommit {
		return // the step will be retried
	}
	if t.left--; t.left > 0 {
		return
	}
	select {
	case t.took <- time.Since(t.start):
	case <-ctx.Done():
		return
	}
	select {
	case t.left = <-t.steps:
		t.start = time.Now()
	case <-ctx.Done():
	}
}

func (t *Trainer) wait() (time.Duration, error) {
	select {
	case d := <-t.took:
		return d, nil
	case <-t.done:
		return 0, t.err
	}
}

// take takes n steps.
func (t *Trainer) take(n int) (time.Duration, error) {
	select {
	case t.steps <- n:
		return t.wait()
	case <-t.done:
		return 0, t.err
	}
}

// Turn trains for about d and returns the seconds per step. A first step warms up and estimates how many steps fit. If
// that step takes longer than d, Turn returns its time.
func (t *Trainer) Turn(d time.Duration) (float64, error) {
	first, err := t.take(1)
	if err != nil || first >= d {
		return first.Seconds(), err
	}
	n := 1 + int(d/first)
	all, err := t.take(n)
	return all.Seconds() / float64(n), err
}

// Close ends the run and closes the device.
func (t *Trainer) Close() error {
	t.stop()
	<-t.done
	return t.device.Close()
}
