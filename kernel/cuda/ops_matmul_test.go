//go:build linux && !nocuda && (amd64 || arm64)

package cuda

import (
	"math/rand/v2"
	"slices"
	"testing"

	"shoal/kernel"
	"shoal/kernel/ref"
)

// The choice of tile depends on the GPU, so it must not affect the result. The shape leaves a partial tile in each
// dimension.
func TestTilesAgree(t *testing.T) {
	d := open(t)
	defer d.Close()
	const m, n, k = 131, 133, 37
	r := rand.New(rand.NewPCG(5, 6))
	upload := func(n int) (kernel.Buffer, []float32) {
		x := make([]float32, n)
		for i := range x {
			x[i] = float32(r.NormFloat64())
		}
		b := d.Alloc(kernel.Other, kernel.F32, n)
		d.Upload(b, kernel.Bytes(x))
		return b, x
	}
	a, as := upload(m * k)
	b, bs := upload(k * n)
	for trans := kernel.NN; trans <= kernel.TN; trans++ {
		for i := range tiles {
			c, want := upload(m * n)
			ops{card: d.card, tile: &tiles[i]}.MatMul(trans, c, a, b, m, n, k, true)
			ref.MatMul(trans, want, as, bs, m, n, k, true)
			got := make([]float32, m*n)
			if err := d.Download(kernel.Bytes(got), c); err != nil {
				t.Fatal(err)
			}
			if !slices.Equal(got, want) {
				t.Errorf("%s differs from ref", tiles[i].kernels[trans])
			}
		}
	}
}

func TestTileFor(t *testing.T) {
	for _, c := range []struct{ m, n, multiprocessors, rows int }{
		{8192, 8192, 132, 128}, // a large product
		{8192, 768, 132, 128},  // a linear layer of a batch
		{768, 768, 132, 32},    // its weights' gradient: 36 of the largest tiles would leave most of an H100 idle
		{768, 768, 12, 128},
		{1, 768, 132, 64},
	} {
		if got := tileFor(c.m, c.n, c.multiprocessors); got.rows != c.rows {
			t.Errorf("%d x %d on %d multiprocessors: tiles of %d rows, want %d", c.m, c.n, c.multiprocessors, got.rows, c.rows)
		}
	}
}
