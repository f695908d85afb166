// Package faults kills and stops peers in every role and every phase of a step, and measures the recovery.
package faults

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"shoal/scripts/internal/job"
	"shoal/testnet"
)

// Setup is a [job.Setup].
func Setup(f *job.Flags) job.Run {
	program, only := f.Program(), f.Only("kill leader")
	log := f.String("log", "", "`file` for the peers' logs (default: none)")
	limit := f.Duration("limit", 45*time.Minute, "give up after this `time`")
	return func(ctx context.Context) (*job.Result, error) {
		ctx, cancel := context.WithTimeoutCause(ctx, *limit, fmt.Errorf("stopped after %v", *limit))
		defer cancel()
		m := &testnet.Matrix{Program: *program}
		if *log != "" {
			file, err := os.Create(*log)
			if err != nil {
				return nil, err
			}
			defer file.Close()
			m.Verbose = file
		}
		return measure(ctx, m, *only)
	}
}

// measure runs the cells of the fault matrix. The argument "only" selects cells by a substring of their name.
func measure(ctx context.Context, m *testnet.Matrix, only string) (*job.Result, error) {
	cells := slices.DeleteFunc(testnet.Cells(), func(c testnet.Cell) bool { return !strings.Contains(c.String(), only) })
	if len(cells) == 0 {
		return nil, fmt.Errorf("-only: no case contains %q", only)
	}
	begin := time.Now()
	m.OnCell = func(o testnet.Outcome) {
		fmt.Fprintf(os.Stderr, "%6.0f s  %-28s next commit %5d ms  %s\n",
			time.Since(begin).Seconds(), o.Cell, o.Next.Milliseconds(), o.Problem)
	}
	done, err := m.Run(ctx, cells)
	if err != nil {
		return nil, err
	}
	r := &job.Result{Tables: tables(cells, done), Partial: only != ""}
	for _, o := range done {
		if o.Problem != "" {
			r.Missed = errors.Join(r.Missed, fmt.Errorf("%s: %s", o.Cell, o.Problem))
		}
	}
	return r, nil
}
