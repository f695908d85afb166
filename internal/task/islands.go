package task

import (
	"context"

	"shoal/fsdp"
	"shoal/internal/island"
)

// Islands returns the rules of the task's rounds, or nil if it doesn't train on islands.
func (t *Task) Islands() *island.Run {
	r := t.Run.Train
	if !r.InRounds() {
		return nil
	}
	s := island.Settings{Islands: r.Islands, Inner: r.Inner, LR: r.OuterLR, Momentum: r.OuterMomentum}
	return island.NewRun(s, t.EngineConfig())
}

// WithoutIslands returns a task that shares t's model and data, and takes plain steps with this batch size. Close only
// t.
func (t *Task) WithoutIslands(batch int) *Task {
	plain := *t
	plain.Run.SetIslands(1)
	plain.Run.Train.Batch, plain.Run.Train.Microbatch = batch, min(batch, t.Run.Train.Microbatch)
	return &plain
}

// Seeded reports whether the first parameters come from the seed alone, as those of a new adapter do.
func (t *Task) Seeded() bool { return t.Origin == nil || t.Run.LoRA.On() && !t.Origin.HasAdapter() }

// WithInitial calls f with the source of the first parameters, which is nil if they come from the seed. The parent's
// files must be on this machine.
func (t *Task) WithInitial(ctx context.Context, f func(island.Reader) error) error {
	if t.Seeded() {
		return f(nil)
	}
	weights, err := t.OpenWeights(ctx, nil, nil)
	if err != nil {
		return err
	}
	defer weights.Close()
	return f(weights.Read)
}

// FirstStart returns the start of the first round.
func (t *Task) FirstStart(ctx context.Context, r *island.Run) (start *island.Start, err error) {
	err = t.WithInitial(ctx, func(initial island.Reader) (err error) {
		start, err = r.First(initial)
		return err
	})
	return start, err
}

// IslandMemory estimates the bytes that a device needs to compute islands, without activations and a LoRA base. rest is
// the start of a round. peak adds the engine and the next start, and for a site the results.
func IslandMemory(r *island.Run, c fsdp.Config, site bool) (rest, peak int64) {
	c = r.Engine(c)
	_, engine := fsdp.Need(&c)
	result, _ := r.Sizes()
	if site {
		result *= int64(r.Islands)
	}
	rest = r.StartSize()
	return rest, 2*rest + engine + result
}
