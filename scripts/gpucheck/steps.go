package main

import (
	"context"
	"errors"
	"fmt"

	"shoal/kernel"
	"shoal/kernel/cpu"
	"shoal/kernel/cuda"
	"shoal/kernel/offload"
	"shoal/model/gpt"
	"shoal/scripts/internal/match"
	"shoal/scripts/internal/trainer"
)

// gpt returns the measured model's configuration, with the keys of models.py, and its batch size.
func (c *check) gpt() (config map[string]int, batch int) {
	if c.rehearsal {
		return map[string]int{"vocab": 32, "context": 16, "dim": 16, "depth": 1, "heads": 2}, 2
	}
	batch = min(max(int(c.gpu.Memory>>30)/4-1, 1), 8) // Shoal and PyTorch are on the GPU together
	return map[string]int{"vocab": 50304, "context": 1024, "dim": 768, "depth": 12, "heads": 12}, batch
}

// train starts training on a device, which it closes if that fails.
func (c *check) train(d kernel.Device) (*trainer.Trainer, error) {
	config, batch := c.gpt()
	m, err := gpt.New(gpt.Config{Vocab: config["vocab"], Context: config["context"],
		Dim: config["dim"], Depth: config["depth"], Heads: config["heads"]})
	if err != nil {
		return nil, errors.Join(err, d.Close())
	}
	return trainer.New(m, trainer.NewSamples(m.Sample(), batch, config["vocab"]), batch, d)
}

// steps measures whole training steps: forward, backward, AdamW. PyTorch's compiler comes last, since it may take long.
func steps(precision string) func(context.Context, *check) error {
	return func(ctx context.Context, c *check) error {
		d, err := cuda.Open(cuda.Config{Fast: precision == inBF16})
		if err != nil {
			return err
		}
		if by := d.Fast(); by != "" {
			c.emit(found{Note: "products of training steps in bf16: " + by})
		}
		free := d.FreeMemory()
		t, err := c.train(d)
		if err != nil {
			return err
		}
		defer t.Close()
		r := c.step(precision)
		r.Memory = free - d.FreeMemory()
		m := &match.Match{Name: r.Name, Shape: r.Shape, Ours: &match.Side{Name: "shoal", Turn: t.Turn}}
		if err := c.compare(m, r); err != nil {
			return err
		}
		theirs, err := c.startTorch(ctx, precision)
		if theirs == nil || err != nil {
			return err
		}
		defer theirs.Close()
		for _, way := range []string{"eager", "compiled"} {
			config, batch := c.gpt()
			ask := match.Step("gpt", config, batch)
			ask.Way = way
			made, sides, err := theirs.Make(ask)
			if err != nil {
				return err
			}
			if made.Missing != "" {
				c.emit(found{Note: precision + ", not measured with " + made.Missing})
				continue
			}
			m.Theirs = append(m.Theirs, sides...)
			if err := c.compare(m, r); err != nil {
				return err
			}
		}
		return nil
	}
}

// step returns the row for a training step, without the measurements.
func (c *check) step(precision string) row {
	config, batch := c.gpt()
	return row{Name: "training step", Precision: precision, Tokens: batch * config["context"],
		Shape: fmt.Sprintf("GPT %d x %d, %d of %d tokens", config["depth"], config["dim"], batch, config["context"])}
}

// offloaded measures training steps with shards and optimizer state in host memory.
func offloaded(_ context.Context, c *check) error {
	gpu, err := cuda.Open(cuda.Config{})
	if err != nil {
		return err
	}
	free := gpu.FreeMemory()
	host, err := cpu.New(cpu.Config{})
	if err != nil {
		return errors.Join(err, gpu.Close())
	}
	t, err := c.train(offload.New(gpu, host))
	if err != nil {
		return err
	}
	defer t.Close()
	r := c.step(inFloat32 + ", offload")
	r.Memory = free - gpu.FreeMemory()
	return c.compare(&match.Match{Name: r.Name, Shape: r.Shape, Ours: &match.Side{Name: "shoal", Turn: t.Turn}}, r)
}
