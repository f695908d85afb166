package mesh

import (
	"context"
	"fmt"
	"runtime"

	"shoal"
	"shoal/runfile"
	"shoal/scripts/internal/page"
	"shoal/testnet"
)

// ours is Shoal's side. Its peers are processes that are started again for each turn.
type ours struct {
	*config
	run    *shoal.RunFile
	result *result
	hash   string // state hash after a turn, which must not depend on the number of peers
}

// spent is the cost of a whole run: bytes over the loopback, and CPU seconds.
type spent struct {
	bytes int64
	cpu   float64
}

func (s spent) minus(t spent) spent { return spent{s.bytes - t.bytes, s.cpu - t.cpu} }

// train runs n peers for one warm-up step plus the given number of steps.
func (o *ours) train(ctx context.Context, run shoal.RunFile, n, steps int) (*shoal.Report, spent, error) {
	run.Train.Steps = 1 + steps
	before, err := soFar()
	if err != nil {
		return nil, spent{}, err
	}
	r, err := testnet.Run(ctx, testnet.Config{RunFile: &run, Peers: n, Cores: o.cores, Program: o.program})
	if err != nil {
		return nil, spent{}, err
	}
	after, err := soFar()
	return r, after.minus(before), err
}

// soFar returns the loopback's byte count and the CPU time of all children that have exited.
func soFar() (spent, error) {
	bytes, err := loopback()
	return spent{bytes, endedCPU()}, err
}

// contender prepares n peers. It measures the cost of startup and the first step, to subtract it from each turn.
func (o *ours) contender(ctx context.Context, n int) (contender, error) {
	first, begin, err := o.train(ctx, *o.run, n, 0)
	if err != nil {
		return contender{}, err
	}
	o.result.Parameters = first.ModelParameters
	o.result.Where = fmt.Sprintf("%s: %s built with %s", page.Machine(), first.Peers[0].Backend, runtime.Version())
	s := &side{Name: page.Count(n, "peer"), Processes: n, Threads: max(1, o.cores/n)}
	return contender{side: s, turn: func(ctx context.Context, steps int) (turn, error) {
		r, all, err := o.train(ctx, *o.run, n, steps)
		if err != nil {
			return turn{}, err
		}
		if o.hash == "" {
			o.hash = r.StateHash
		}
		if r.StateHash != o.hash {
			return turn{}, fmt.Errorf("the state hash is %s, but an earlier turn ended with %s", r.StateHash, o.hash)
		}
		used := all.minus(begin)
		return turn{r.StepSeconds(), used.cpu / float64(steps), float64(used.bytes) / float64(steps*n), peakMemory(r)}, nil
	}}, nil
}

// packed returns the bytes that a peer sends per step with packing on.
func (o *ours) packed(ctx context.Context, n, steps int) (float64, error) {
	run := *o.run
	run.Wire.Packing = "on"
	_, begin, err := o.train(ctx, run, n, 0)
	if err != nil {
		return 0, err
	}
	_, all, err := o.train(ctx, run, n, steps)
	return float64(all.minus(begin).bytes) / float64(steps*n), err
}

// bare returns the peak memory of a peer that trains a tiny model.
func (o *ours) bare(ctx context.Context) (int64, error) {
	run := runfile.Default()
	run.Model.Dim, run.Model.Depth, run.Data.Eval, run.Train.Batch, run.Train.Warmup = 4, 1, 0, 8, 0
	r, _, err := o.train(ctx, run, 1, 1)
	if err != nil {
		return 0, err
	}
	return peakMemory(r), nil
}

func peakMemory(r *shoal.Report) (most int64) {
	for i := range r.Peers {
		most = max(most, r.Peers[i].RSSPeakBytes)
	}
	return most
}
