package gemm

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"shoal/kernel"
	"shoal/kernel/ref"
)

func TestOneRow(t *testing.T) {
	r := rand.New(rand.NewPCG(11, 12))
	sizes := []int{15, 16, 17, 48, 79}
	for _, f := range fillers {
		for _, trans := range transes {
			for _, n := range sizes {
				for _, k := range sizes {
					shape{trans, 1, n, k, r.IntN(3), r.IntN(2) == 0}.run(t, r, f, ref.FMA)
				}
			}
		}
	}
}

// BenchmarkOneRow goes through more weights than a cache holds, as text generation does.
func BenchmarkOneRow(b *testing.B) {
	weights := slices.Repeat([]float32{1}, 1<<26)
	for _, trans := range []kernel.Trans{kernel.NT, kernel.NN} {
		for _, stored := range [][2]int{{1536, 576}, {576, 1536}, {768, 3072}} {
			n, k := stored[0], stored[1]
			if trans == kernel.NN {
				n, k = k, n
			}
			b.Run(fmt.Sprintf("%v-1x%dx%d", trans, n, k), func(b *testing.B) {
				var s Scratch
				best, c := kernels()[0], make([]float32, n)
				b.SetBytes(int64(4 * n * k))
				for at := 0; b.Loop(); at = (at + n*k) % (len(weights) - n*k) {
					best.Gemm(trans, c, n, weights, k, weights[at:], stored[1], 1, n, k, false, &s)
				}
			})
		}
	}
}
