package main

import (
	"context"
	"slices"
	"strings"
	"time"

	"shoal/internal/median"
	"shoal/kernel"
	"shoal/kernel/cuda"
	"shoal/kernel/kernelbench"
	"shoal/scripts/internal/match"
	"shoal/scripts/internal/torch"
)

// row is one measurement.
type row struct {
	Name      string             `json:"name"`
	Shape     string             `json:"shape"`
	Precision string             `json:"precision"`
	Seconds   float64            `json:"seconds"`
	PyTorch   map[string]float64 `json:"pytorch_seconds,omitempty"` // by variant
	FLOPs     float64            `json:"flops,omitempty"`           // per call
	Tokens    int                `json:"tokens,omitempty"`          // per step
	Memory    int64              `json:"memory,omitempty"`          // bytes of GPU memory used
	Launches  int                `json:"launches,omitempty"`        // per step; see cuda.Device.Counts
	Waits     int                `json:"waits,omitempty"`
}

// sizes returns the shapes at which ops are measured.
func (c *check) sizes() kernelbench.Sizes {
	if c.rehearsal {
		return kernelbench.Sizes{Products: [][3]int{{64, 48, 32}},
			Attention: []kernel.AttentionShape{{B: 1, T: 20, H: 2, D: 8, Causal: true}},
			Rows:      8, Width: 32, Vocab: 16, Elements: 1000}
	}
	return kernelbench.GPTSizes()
}

// In each round, each side gets one turn of about slice.
const (
	rounds = 3
	slice  = 30 * time.Millisecond
)

// startTorch starts the PyTorch process. It returns nil if no Python with PyTorch is available.
func (c *check) startTorch(ctx context.Context, precision string) (*match.Torch, error) {
	if c.python == "" {
		return nil, nil
	}
	device := "cuda"
	if c.rehearsal {
		device = "cpu"
	}
	p, err := torch.Start(ctx, c.python, "scripts/gpucheck/torch_gpu.py", 1, device, precision)
	if err != nil {
		return nil, err
	}
	return &match.Torch{Process: p}, nil
}

// The precisions of ops.
const (
	inFloat32 = "float32"
	inBF16    = "bf16" // with Shoal's kernels; PyTorch uses cuBLAS
	byCuBLAS  = "bf16 by cuBLAS"
)

// measured reports whether to measure op at this precision. Ops that the precision doesn't affect are measured once.
func measured(precision, op string) bool {
	product := strings.HasPrefix(op, "MatMul")
	return precision == inFloat32 || product || precision == inBF16 && strings.HasPrefix(op, "Attention")
}

// ops measures each op.
func ops(precision string) func(context.Context, *check) error {
	return func(ctx context.Context, c *check) error {
		d, err := cuda.Open(cuda.Config{Fast: precision != inFloat32, OwnKernels: precision != byCuBLAS})
		if err != nil {
			return err
		}
		b := kernelbench.On(d)
		defer b.Close()
		if precision == byCuBLAS && !strings.HasPrefix(d.Fast(), "cuBLAS") {
			c.emit(found{Note: "not measured with cuBLAS: " + d.Fast()})
			return nil
		}
		t, broken := c.startTorch(ctx, precision) // reported at the end, so that Shoal is still measured
		if t != nil {
			defer t.Close()
		}
		sizes := c.sizes()
		for _, o := range sizes.Ops() {
			if !measured(precision, o.Name) {
				continue
			}
			m := &match.Match{Name: o.Name, Shape: o.Shape,
				Ours: &match.Side{Name: "shoal", Turn: func(d time.Duration) (float64, error) { return b.Seconds(o, d) }}}
			if t != nil && broken == nil && (strings.HasPrefix(o.Name, "MatMul") || slices.Contains(match.Ops, o.Name)) {
				_, m.Theirs, broken = t.Make(match.Request{Ask: "op", Op: o.Name, Shape: o.Shape})
			}
			if err := c.compare(m, row{Precision: precision, FLOPs: o.FLOPs}); err != nil {
				return err
			}
		}
		return broken
	}
}

// compare lets the sides of m take turns, and reports the resulting row.
func (c *check) compare(m *match.Match, r row) error {
	rounds, slice := rounds, slice
	if c.rehearsal {
		rounds, slice = 1, time.Millisecond
	}
	for range rounds {
		if err := m.Round(slice); err != nil {
			return err
		}
	}
	r.Name, r.Shape, r.Seconds, r.PyTorch = m.Name, m.Shape, median.Of(m.Ours.Seconds), map[string]float64{}
	for _, s := range m.Theirs {
		r.PyTorch[s.Name] = median.Of(s.Seconds)
	}
	c.emit(found{Row: &r})
	return nil
}
