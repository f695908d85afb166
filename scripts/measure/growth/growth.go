// Package growth measures how memory, traffic and CPU time grow with the number of peers and the size of the model.
package growth

import (
	"context"
	"os"

	"shoal/scripts/internal/job"
)

// Setup is a [job.Setup].
func Setup(f *job.Flags) job.Run {
	program := f.Program()
	return func(ctx context.Context) (*job.Result, error) {
		r := &runner{program: *program, log: os.Stderr}
		byPeers, err := r.all(ctx, peerRuns())
		if err != nil {
			return nil, err
		}
		bySize, err := r.all(ctx, sizeRuns())
		if err != nil {
			return nil, err
		}
		svg, err := plotSVG(byPeers, bySize)
		return &job.Result{Tables: tables(byPeers, bySize), Plot: svg, Missed: check(byPeers, bySize)}, err
	}
}
