// Package kernelbench measures the speed of a device's kernels relative to its peak arithmetic and memory speed.
package kernelbench

import (
	"cmp"
	"context"
	"errors"
	"time"

	"shoal/internal/median"
	"shoal/kernel"
	"shoal/kernel/cpu"
	"shoal/kernel/cpu/gemm"
)

// Result is what Run has measured. Rates are medians over the rounds.
type Result struct {
	Backend string  `json:"backend"` // as in "cpu/avx512"
	Threads int     `json:"threads"`
	Peak    float64 `json:"peak_gflops"` // one core's peak (see Bench.Peak), or a GPU's fastest product
	Copy    float64 `json:"copy_gbs"`    // bandwidth of a copy on Threads threads, reads plus writes
	Ops     []Row   `json:"ops"`
}

// Row is one op at one size. GFLOPS is set for compute-bound ops and GBS for memory-bound ops; the other is 0.
type Row struct {
	Op     string  `json:"op"`
	Shape  string  `json:"shape"`
	Micros float64 `json:"microseconds"`
	GFLOPS float64 `json:"gflops,omitempty"` // 10^9 operations per second; a fused multiply-add counts as 2
	GBS    float64 `json:"gbs,omitempty"`    // 10^9 bytes read or written per second
	Share  float64 `json:"share"`            // fraction of Threads times Peak, or of Copy
}

// Config says what to measure, and for how long. The zero Config takes one thread and the best code path.
type Config struct {
	Threads int           // default 1
	Path    string        // code path, as in cpu.Config
	Device  kernel.Device // measured in place of the processor, with Sizes; Run closes it
	Sizes   *Sizes        // default GPTSizes
	Rounds  int           // default 5
	Slice   time.Duration // time per op and round; default 10 ms
}

func (c *Config) fill() {
	if c.Threads == 0 {
		c.Threads = 1
	}
	if c.Rounds == 0 {
		c.Rounds = 5
	}
	if c.Slice == 0 {
		c.Slice = 10 * time.Millisecond
	}
}

// Run measures every op once per round, so a short burst of load on the machine doesn't skew any one op. Errors come
// from cpu.New, an op, or ctx.
func Run(ctx context.Context, cfg Config) (*Result, error) {
	cfg.fill()
	b, ops, err := cfg.open()
	if err != nil {
		return nil, err
	}
	defer b.Close()
	list := append([]Op{Copy()}, ops...)
	peaks, times := make([]float64, 0, cfg.Rounds), make([][]float64, len(list))
	for range cfg.Rounds {
		peaks = append(peaks, b.Peak(cfg.Slice))
		for i, o := range list {
			if ctx.Err() != nil {
				return nil, context.Cause(ctx)
			}
			s, err := b.Seconds(o, cfg.Slice)
			if err != nil {
				return nil, err
			}
			times[i] = append(times[i], s)
		}
	}
	r := &Result{Backend: b.Name(), Threads: cfg.Threads, Peak: median.High(peaks) / 1e9}
	if cfg.Device != nil {
		for i, o := range list {
			r.Peak = max(r.Peak, o.FLOPs/median.High(times[i])/1e9)
		}
	}
	for i, o := range list {
		s := median.High(times[i])
		row := Row{Op: o.Name, Shape: o.Shape, Micros: s * 1e6, GFLOPS: o.FLOPs / s / 1e9, GBS: o.Bytes / s / 1e9}
		switch {
		case i == 0:
			r.Copy = row.GBS
			continue
		case o.FLOPs > 0:
			row.Share = row.GFLOPS / (r.Peak * float64(cfg.Threads))
		default:
			row.Share = row.GBS / r.Copy
		}
		r.Ops = append(r.Ops, row)
	}
	return r, nil
}

// open opens the device to measure and lists its ops.
func (c *Config) open() (*Bench, []Op, error) {
	if c.Device == nil {
		b, err := Open(*c)
		return b, Ops(), err
	}
	c.Threads = 1 // a GPU as a whole
	s := c.Sizes
	if s == nil {
		s = new(GPTSizes())
	}
	return On(c.Device), s.Ops(), nil
}

// Bench measures one op at a time, so callers can interleave other measurements. It is not safe for concurrent use.
type Bench struct {
	ops  device
	gemm *gemm.Kernel // nil unless the Bench came from Open
}

// On returns a Bench for any device, and takes ownership of the device.
func On(d kernel.Device) *Bench { return &Bench{ops: device{Device: d}} }

// Open returns a Bench for the processor. It ignores cfg.Rounds and cfg.Slice. Errors come from cpu.New.
func Open(cfg Config) (*Bench, error) {
	cfg.fill()
	raw, err := cpu.New(cpu.Config{Threads: cfg.Threads, Path: cfg.Path})
	if err != nil {
		return nil, err
	}
	k, err := gemm.Select(cfg.Path)
	if err != nil {
		return nil, errors.Join(err, raw.Close())
	}
	return &Bench{ops: device{Device: raw}, gemm: k}, nil
}

// Close frees the device.
func (b *Bench) Close() error { return b.ops.Close() }

// Name returns the backend and its code path, as in "cpu/avx512".
func (b *Bench) Name() string { return b.ops.Name() }

// Peak measures one core's peak operations per second for about d, using fused multiply-adds on registers, which count
// as 2 each. It returns 0 unless the Bench came from Open.
func (b *Bench) Peak(d time.Duration) float64 {
	if b.gemm == nil {
		return 0
	}
	return b.gemm.Peak(d)
}

// Seconds returns the time of one call of o, measured for about d. Errors come from the device.
func (b *Bench) Seconds(o Op, d time.Duration) (float64, error) {
	call := o.setup(&b.ops)
	_, err := b.time(call, 1) // warms up
	first, err1 := b.time(call, 1)
	n := 1 + int(d/max(first, time.Microsecond))
	all, err2 := b.time(call, n)
	b.ops.free()
	return all.Seconds() / float64(n), cmp.Or(err, err1, err2)
}

// time returns how long n calls take to finish.
func (b *Bench) time(call func(), n int) (time.Duration, error) {
	err := b.ops.Sync()
	start := time.Now()
	for range n {
		call()
	}
	err = cmp.Or(err, b.ops.Sync())
	return time.Since(start), err
}
