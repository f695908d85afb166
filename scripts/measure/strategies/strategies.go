// Package strategies trains the same run with each sharding strategy, checks that all end with the same model, and
// compares their memory and traffic.
package strategies

import (
	"context"
	"os"

	"shoal/scripts/internal/job"
)

// Setup is a [job.Setup].
func Setup(f *job.Flags) job.Run {
	program := f.Program()
	peers := f.Int("peers", 4, "number of peers")
	steps := f.Int("steps", 30, "number of steps")
	return func(ctx context.Context) (*job.Result, error) {
		r := &runner{program: *program, log: os.Stderr}
		reports, err := r.strategies(ctx, *peers, *steps)
		if err != nil {
			return nil, err
		}
		memory, err := r.memory(ctx)
		if err != nil {
			return nil, err
		}
		svg, err := plotSVG(reports)
		return &job.Result{Tables: tables(reports, memory), Plot: svg}, err
	}
}
