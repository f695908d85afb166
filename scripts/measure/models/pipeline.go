package models

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"shoal/runfile"
	"shoal/scripts/internal/torch"
)

const pipelineScript = "scripts/reference/timed_pipeline.py"

// A pipeline's step has this many microbatches of one sample.
const microbatches = 8

// cuts are the numbers of blocks that PyTorch's first process is tried with. The head costs as much as eight.
var cuts = []int{18, 19, 20}

// untie copies a model into the folder out, with a head of its own.
func (c config) untie(ctx context.Context, folder, out string) error {
	p, err := torch.Start(ctx, c.python, pipelineScript, 1, folder, out)
	if err != nil {
		return err
	}
	return p.Close()
}

// theirPipeline trains on two processes of PyTorch, and returns the result of the fastest cut.
func (c config) theirPipeline(ctx context.Context, run runfile.Run) (best side, err error) {
	batches, err := batchesOf(ctx, run)
	if err != nil {
		return best, err
	}
	for _, cut := range cuts {
		s, err := c.theirCut(ctx, run.Model.From, cut, batches)
		if err != nil {
			return best, err
		}
		fmt.Fprintf(os.Stderr, "cut after block %d: %.1f s\n", cut, s.step().Wall)
		if best.Clocks == nil || s.step().Wall < best.step().Wall {
			best = s
		}
	}
	return best, nil
}

func (c config) theirCut(ctx context.Context, folder string, cut int, batches [][]sample) (side, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var halves [2]side
	ended := make(chan error, len(halves))
	for i := range halves {
		go func() {
			p, err := torch.Start(ctx, c.python, pipelineScript, 1)
			if err == nil {
				err = errors.Join(p.Ask(map[string]any{"folder": folder, "process": i, "cut": cut, "batches": batches,
					"meeting": filepath.Join(folder, fmt.Sprint("meeting", cut))}, &halves[i]), p.Close())
			}
			if ended <- err; err != nil {
				cancel() // the other would wait for it
			}
		}()
	}
	if err := errors.Join(<-ended, <-ended); err != nil {
		return side{}, err
	}
	s, other := halves[0], halves[1]
	s.Parameters, s.Memory = s.Parameters+other.Parameters, max(s.Memory, other.Memory)
	for i := range s.Clocks {
		s.Clocks[i].CPU += other.Clocks[i].CPU
	}
	return s, nil
}
