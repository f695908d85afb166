package main

import (
	"context"
	"fmt"

	"shoal/internal/base"
	"shoal/kernel/cuda"
	"shoal/kernel/ref"
	"shoal/model/llama"
	"shoal/model/lora"
	"shoal/scripts/internal/match"
	"shoal/scripts/internal/trainer"
)

// loraSteps measures LoRA on short chats, with the shape of SmolLM2-135M and random weights. Its ops are so small that
// launches may cost more than arithmetic. To show that, the same batch is computed sample by sample and all at once.
func loraSteps(ctx context.Context, c *check) error {
	const rank = 8
	shape, batch := llama.Config{Vocab: 49152, Context: 128, Dim: 576, Depth: 30, Heads: 9, KVHeads: 3, Hidden: 1536}, 8
	if c.rehearsal {
		shape, batch = llama.Config{Vocab: 64, Context: 8, Dim: 16, Depth: 1, Heads: 2, KVHeads: 1}, 2
	}
	parent, err := llama.New(shape)
	if err != nil {
		return err
	}
	m, err := lora.New(parent, lora.Config{Rank: rank, Alpha: 2 * rank})
	if err != nil {
		return err
	}
	weights := base.New(m, base.BF16)
	defer weights.Close()
	if err := weights.Convert(ctx, func(name string, first int, dst []float32) error {
		ref.FillUniform(dst, ref.Hash64(1, name), first, 0.05)
		return nil
	}, base.Options{Room: weights.Size()}); err != nil {
		return err
	}
	measure := func(microbatch int) error {
		d, err := cuda.Open(cuda.Config{})
		if err != nil {
			return err
		}
		free := d.FreeMemory()
		t, err := trainer.NewWithBase(m, weights.OnGPU(d, weights.Size()),
			trainer.NewSamples(m.Sample(), batch, shape.Vocab), microbatch, d)
		if err != nil {
			return err
		}
		defer t.Close()
		launches, waits := d.Counts()
		if _, err := t.Turn(0); err != nil { // one step
			return err
		}
		r := row{Precision: inFloat32, Tokens: batch * shape.Context, Memory: free - d.FreeMemory()}
		r.Launches, r.Waits = d.Counts()
		r.Launches, r.Waits = r.Launches-launches, r.Waits-waits
		return c.compare(&match.Match{Name: "LoRA step", Ours: &match.Side{Name: "shoal", Turn: t.Turn},
			Shape: fmt.Sprintf("Llama %d x %d, rank %d, %d of %d tokens, microbatch %d",
				shape.Depth, shape.Dim, rank, batch, shape.Context, microbatch)}, r)
	}
	if err := measure(1); err != nil {
		return err
	}
	return measure(batch)
}
