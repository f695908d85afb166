package strategies

import (
	"context"
	"fmt"
	"io"
	"math"
	"slices"

	"shoal"
	"shoal/runfile"
	"shoal/testnet"
)

// A variant is one way of sharding the same run.
type variant struct {
	name     string
	strategy string
	change   func(*shoal.RunFile) // further settings; may be nil
}

// variants lists the compared settings. The first is the baseline.
var variants = []variant{
	{name: "`fsdp`, `reshard: true`", strategy: "fsdp", change: func(r *shoal.RunFile) { r.Mesh.Reshard = "true" }},
	{name: "`fsdp`, `reshard: false`", strategy: "fsdp", change: func(r *shoal.RunFile) { r.Mesh.Reshard = "false" }},
	{name: "`fsdp`, `wrap: layers:3`", strategy: "fsdp",
		change: func(r *shoal.RunFile) { r.Mesh.Reshard, r.Mesh.Wrap = "true", "layers:3" }},
	{name: "`zero2`", strategy: "zero2"},
	{name: "`zero1`", strategy: "zero1"},
	{name: "`ddp`", strategy: "ddp"},
}

// sizes are the numbers of peers whose memory at rest is compared.
var sizes = []int{1, 2, 4, 8}

// defaultRun returns a shorter default run. Packing, evaluation and backups are off, so only training traffic counts.
func defaultRun(steps int) *shoal.RunFile {
	r := runfile.Default()
	r.Train.Steps, r.Train.Warmup = steps, min(steps, r.Train.Warmup)
	r.Data.Eval = 0
	r.Wire.Packing, r.Mesh.Backups = "off", 0
	return &r
}

// runner starts runs as processes of one program.
type runner struct {
	program string
	log     io.Writer
}

// run trains variant w with n peers.
func (r *runner) run(ctx context.Context, w variant, n, steps int) (*shoal.Report, error) {
	run := defaultRun(steps)
	run.Mesh.Strategy = w.strategy
	if w.change != nil {
		w.change(run)
	}
	report, err := testnet.Run(ctx, testnet.Config{RunFile: run, Peers: n, Program: r.program})
	if err != nil {
		return nil, fmt.Errorf("%s with %d peers: %w", w.name, n, err)
	}
	fmt.Fprintf(r.log, "%s, %d peers: %.1f s, %.0f samples/s, state hash %s\n",
		w.name, n, report.WallSeconds, report.SamplesPerSecond, report.StateHash)
	return report, nil
}

// rounds is how often each variant is trained. The fastest run counts, because the machine may have other load.
const rounds = 2

// strategies trains each variant with n peers. All must end with the same losses and state hash.
func (r *runner) strategies(ctx context.Context, n, steps int) ([]*shoal.Report, error) {
	all := make([]*shoal.Report, len(variants))
	for range rounds {
		for i, w := range variants {
			report, err := r.run(ctx, w, n, steps)
			if err != nil {
				return nil, err
			}
			if all[i] == nil || report.SamplesPerSecond > all[i].SamplesPerSecond {
				all[i] = report
			}
			if err := same(w, all[0], report); err != nil {
				return nil, err
			}
		}
	}
	return all, nil
}

// same checks that a variant has the baseline's losses and state hash.
func same(w variant, want, got *shoal.Report) error {
	bits := func(a, b float64) bool { return math.Float64bits(a) == math.Float64bits(b) }
	if !slices.EqualFunc(want.Loss, got.Loss, bits) {
		return fmt.Errorf("%s: losses %v, but %s has %v", w.name, got.Loss, variants[0].name, want.Loss)
	}
	if got.StateHash != want.StateHash {
		return fmt.Errorf("%s: state hash %s, but %s has %s", w.name, got.StateHash, variants[0].name, want.StateHash)
	}
	return nil
}

// held is one strategy's memory at rest for each peer count.
type held struct {
	strategy   string
	parameters int64
	bytes      map[int][]int64 // bytes by peer count and rank
}

// memory measures each strategy's memory at rest, using runs of two steps.
func (r *runner) memory(ctx context.Context) ([]held, error) {
	var all []held
	for _, w := range variants {
		if slices.ContainsFunc(all, func(h held) bool { return h.strategy == w.strategy }) {
			continue
		}
		h := held{strategy: w.strategy, bytes: map[int][]int64{}}
		for _, n := range sizes {
			report, err := r.run(ctx, w, n, 2)
			if err != nil {
				return nil, err
			}
			h.parameters = report.ModelParameters
			for i := range report.Peers {
				h.bytes[n] = append(h.bytes[n], atRest(&report.Peers[i]))
			}
			if err := h.check(n); err != nil {
				return nil, err
			}
		}
		all = append(all, h)
	}
	return all, nil
}

// perParameter returns the bytes at rest per model parameter that docs/reference/costs.md promises for n equal peers.
func perParameter(strategy string, n int) float64 {
	share := 1 / float64(n)
	switch {
	case n == 1: // nothing is sharded
		return 16
	case strategy == "fsdp":
		return 16 * share
	case strategy == "zero2":
		return 2 + 16*share
	case strategy == "zero1":
		return 2 + 4 + 12*share
	}
	return 16
}

// check verifies that each of n peers is within 10% of the promised memory.
func (h *held) check(n int) error {
	want := perParameter(h.strategy, n) * float64(h.parameters)
	for rank, got := range h.bytes[n] {
		if math.Abs(float64(got)-want) > 0.1*want {
			return fmt.Errorf("%s with %d peers: rank %d holds %d bytes at rest, docs/reference/costs.md says %.0f",
				h.strategy, n, rank, got, want)
		}
	}
	return nil
}
