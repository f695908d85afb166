// Package compute compares matrix products, ops and whole training steps on the CPU with OpenBLAS and PyTorch.
package compute

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"time"

	"shoal/kernel/kernelbench"
	"shoal/scripts/internal/job"
	"shoal/scripts/internal/match"
)

// Setup is a [job.Setup].
func Setup(f *job.Flags) job.Run {
	python, rounds, slice, only := f.Python(), f.Rounds(7), f.Slice(30*time.Millisecond), f.Only("GELU")
	return func(ctx context.Context) (*job.Result, error) {
		o := &outcome{rounds: *rounds, slice: *slice, only: *only}
		for n := 1; n <= min(2, runtime.NumCPU()); n++ {
			if err := o.measure(ctx, *python, n); err != nil {
				return nil, err
			}
		}
		text, missed := tables(o)
		return &job.Result{Tables: text, Partial: *only != "", Missed: missed}, nil
	}
}

// outcome holds the settings and the measurements.
type outcome struct {
	only          string // measure only matches whose name or shape contains this
	rounds        int
	slice         time.Duration
	backend       string    // Shoal's kernel backend
	about         about     // the Python side
	peak          []float64 // one core's FLOP/s in each round
	copied        []float64 // seconds per kernelbench.Copy in each round
	products, ops []*opMatch
	steps         []*stepMatch
}

// measure runs the matches with n threads on both sides. Single ops are measured only when n is 1.
func (o *outcome) measure(ctx context.Context, python string, n int) (err error) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(n))
	t, err := startTorch(ctx, python, n)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, t.Close()) }()
	b, err := kernelbench.Open(kernelbench.Config{Threads: n})
	if err != nil {
		return err
	}
	defer b.Close()

	var all []*match.Match
	if n == 1 {
		if all, err = o.prepareOps(b, t); err != nil {
			return err
		}
	}
	for _, s := range steps(n) {
		if !s.Contains(o.only) {
			continue
		}
		fmt.Fprintf(os.Stderr, "preparing %s %s with %s\n", s.Name, s.Shape, threads(n))
		err := s.prepare(t)
		if s.trainer != nil {
			defer s.trainer.Close()
		}
		if err != nil {
			return err
		}
		o.steps, all = append(o.steps, s), append(all, &s.Match)
	}
	for i := range o.rounds {
		fmt.Fprintf(os.Stderr, "round %d of %d with %s\n", i+1, o.rounds, threads(n))
		if err := o.round(ctx, b, n, all); err != nil {
			return err
		}
	}
	return nil
}

func (o *outcome) prepareOps(b *kernelbench.Bench, t match.Torch) (all []*match.Match, err error) {
	if err := t.Ask(match.Request{Ask: "about"}, &o.about); err != nil {
		return nil, err
	}
	if err := o.about.checkOpenBLAS(); err != nil {
		return nil, err
	}
	other := func(m *opMatch) bool { return !m.Contains(o.only) }
	o.backend, o.products, o.ops = b.Name(), slices.DeleteFunc(products(), other), slices.DeleteFunc(ops(), other)
	for _, m := range slices.Concat(o.products, o.ops) {
		if err := m.prepare(b, t); err != nil {
			return nil, err
		}
		all = append(all, &m.Match)
	}
	return all, nil
}

func (o *outcome) round(ctx context.Context, b *kernelbench.Bench, n int, all []*match.Match) error {
	if n == 1 {
		s, err := b.Seconds(kernelbench.Copy(), o.slice)
		if err != nil {
			return err
		}
		o.peak, o.copied = append(o.peak, b.Peak(o.slice)), append(o.copied, s)
	}
	for _, m := range all {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err := m.Round(o.slice); err != nil {
			return err
		}
	}
	return nil
}
