// Package mesh compares training on several peers with one peer, and with PyTorch's DDP and FSDP2 on the same number
// of processes.
package mesh

import (
	"context"
	"fmt"
	"os"
	"runtime"

	"shoal/scripts/internal/job"
)

// Setup is a [job.Setup].
func Setup(f *job.Flags) job.Run {
	program, python, rounds, only := f.Program(), f.Python(), f.Rounds(5), f.Only("4 processes")
	saved := f.String("results", "build/bench-mesh.json", "`file` of saved results, used for the parts that -only skips")
	cores := f.Int("cores", min(2, runtime.NumCPU()), "number of cores shared by the processes of one side")
	without := f.String("without", "", "skip PyTorch variants whose name contains this `text`, such as \"bf16\"")
	return func(ctx context.Context) (*job.Result, error) {
		if *cores < 1 {
			return nil, fmt.Errorf("-cores %d: want at least 1", *cores)
		}
		if inside, err := ownNetwork(ctx); !inside || err != nil {
			return nil, err
		}
		results, err := load(*saved)
		if err != nil {
			return nil, err
		}
		c := config{program: *program, python: *python, rounds: *rounds, cores: *cores, without: *without}
		if err := c.measure(ctx, *only, results, *saved); err != nil {
			return nil, err
		}
		text, missed := tables(results)
		return &job.Result{Tables: text, Missed: missed}, nil
	}
}

// config holds the values of the flags.
type config struct {
	program, python string
	rounds, cores   int
	without         string // skip PyTorch variants whose name contains this
}

// measure runs the parts whose names contain only, and saves the results to file after each one.
func (c *config) measure(ctx context.Context, only string, results map[string]*result, file string) error {
	for _, p := range parts() {
		if !p.contains(only) {
			continue
		}
		fmt.Fprintln(os.Stderr, "measuring", p.name())
		r, err := p.measure(ctx, c)
		if err != nil {
			return fmt.Errorf("%s: %w", p.name(), err)
		}
		results[p.name()] = r
		if err := save(file, results); err != nil {
			return err
		}
	}
	return nil
}
