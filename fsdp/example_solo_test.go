package fsdp_test

import (
	"context"
	"fmt"
	"log"

	"shoal/fsdp"
	"shoal/internal/data"
	"shoal/kernel"
	"shoal/kernel/ref"
	"shoal/model/vit"
)

// Steps taken without a log or a network give the same state hash as a run.
func ExampleSolo() {
	ctx := context.Background()
	cfg := fsdp.Config{
		Model: must(vit.New(vit.Config{Image: 28, Patch: 14, Channels: 1, Dim: 8, Depth: 1, Heads: 2, Classes: 10})),
		Train: must(data.NewDigits(data.DigitsConfig{Image: 28, Count: 6})),
		Order: func(step int) []int { return []int{2 * step, 2*step + 1} },
		Hyper: fsdp.Hyper{Steps: 3, Batch: 2, Microbatch: 1, LR: 1e-3, Beta1: 0.9, Beta2: 0.95, Eps: 1e-8},

		Device: ref.New(), Strategy: fsdp.FSDP, Recompute: fsdp.RecomputeAuto, ParamType: kernel.BF16,
	}
	solo := must(fsdp.NewSolo(cfg))
	defer solo.Close()
	for range cfg.Hyper.Steps {
		o := must(solo.Step(ctx))
		fmt.Println("step", o.Step, "took", o.Samples, "samples")
	}
	state := must(solo.State())

	// For comparison, run the same steps with a log.
	leader := &fsdp.Decider{Layout: fsdp.NewLayout(cfg.Model, nil), Hyper: cfg.Hyper,
		BatchSize: func(int) int { return cfg.Hyper.Batch }}
	mesh := fsdp.NewLocalMesh(leader.Layout, []int64{1}, 0, leader.Decide)
	cfg.Comm, cfg.Start = mesh.Comm(0), must(mesh.Enter(ctx, 0))
	run := must(must(fsdp.NewEngine(cfg)).Run(ctx))
	fmt.Println("same hash:", state.StateHash == run.StateHash)
	// Output:
	// step 0 took 2 samples
	// step 1 took 2 samples
	// step 2 took 2 samples
	// same hash: true
}

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}
