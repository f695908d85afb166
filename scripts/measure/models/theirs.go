package models

import (
	"context"
	"errors"

	"shoal/internal/task"
	"shoal/model"
	"shoal/runfile"
	"shoal/scripts/internal/torch"
)

// theirs trains on the run's own batches in PyTorch.
func (c config) theirs(ctx context.Context, run runfile.Run) (s side, err error) {
	batches, err := batchesOf(ctx, run)
	if err != nil {
		return s, err
	}
	p, err := torch.Start(ctx, c.python, "scripts/reference/timed_steps.py", 1)
	if err != nil {
		return s, err
	}
	err = p.Ask(map[string]any{"folder": run.Model.From, "rank": run.LoRA.Rank, "batches": batches}, &s)
	return s, errors.Join(err, p.Close())
}

// A sample has no padding.
type sample struct{ Tokens, Labels []int32 }

func batchesOf(ctx context.Context, run runfile.Run) ([][]sample, error) {
	t, err := task.New(ctx, run, task.Inputs{DataOnly: true})
	if err != nil {
		return nil, err
	}
	defer t.Close()
	batches := make([][]sample, run.Train.Steps)
	for step := range batches {
		for _, i := range t.Order(step) {
			var b model.Batch
			if err := t.Data.Read([]int{i}, &b); err != nil {
				return nil, err
			}
			n := len(b.Tokens)
			if b.Lengths != nil {
				n = int(b.Lengths[0])
			}
			batches[step] = append(batches[step], sample{b.Tokens[:n], b.Labels[:n]})
		}
	}
	return batches, nil
}
