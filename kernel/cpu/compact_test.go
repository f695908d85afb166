package cpu_test

import (
	"fmt"
	"testing"

	"shoal/kernel"
	"shoal/kernel/cpu"
	"shoal/kernel/ref"
)

// BenchmarkCompact multiplies by weights that are too large for the caches: as they are, and after expanding them.
func BenchmarkCompact(b *testing.B) {
	const n, k, layers = 8192, 2048, 6
	d, err := cpu.New(cpu.Config{Threads: 1})
	if err != nil {
		b.Fatal(err)
	}
	defer d.Close()
	random := func(n int) kernel.Buffer {
		x := make([]float32, n)
		ref.FillUniform(x, 1, 0, 1)
		return d.Share(kernel.F32, kernel.Bytes(x))
	}
	wide, levels, scales := random(n*k), random(16), random(n*k/kernel.ScaleBlock)
	for _, form := range []kernel.DType{kernel.BF16, kernel.I32} {
		var weights []kernel.Buffer
		for range layers {
			if form == kernel.BF16 {
				weights = append(weights, d.Alloc(kernel.Other, form, n*k))
				d.ToBF16(weights[len(weights)-1], wide)
				continue
			}
			x := make([]float32, kernel.CodedLen(n*k))
			ref.FillUniform(x, 2, 0, 1)
			weights = append(weights, d.Share(form, kernel.Bytes(x)))
		}
		for _, c := range []struct {
			t       kernel.Trans
			m, n, k int
		}{{kernel.NT, 1, n, k}, {kernel.NT, 100, n, k}, {kernel.NN, 100, k, n}, {kernel.NT, 512, n, k}} {
			x, y := random(c.m*c.k), random(c.m*c.n)
			for _, expand := range []bool{false, true} {
				b.Run(fmt.Sprintf("%v/%v/rows=%d/expanded=%v", form, c.t, c.m, expand), func(b *testing.B) {
					for i := 0; b.Loop(); i++ {
						w := weights[i%layers]
						if expand && form == kernel.BF16 {
							d.FromBF16(wide, w)
						} else if expand {
							d.Dequantize(wide, w.Slice(0, n*k/8), levels, scales)
						}
						if expand {
							w = wide
						}
						d.MatMul(c.t, y, x, w, c.m, c.n, c.k, false)
					}
				})
			}
		}
	}
	if err := d.Sync(); err != nil {
		b.Fatal(err)
	}
}
