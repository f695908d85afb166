//go:build !nocuda && (linux || darwin || windows) && (amd64 || arm64)

package cuda

import (
	"cmp"

	"shoal/kernel"
)

// tile is the part of a product that one block computes, as in kernels/matmul.cu.
type tile struct {
	kernels             [3]string // by kernel.Trans
	rows, cols, threads int
	cost                int // relative time per element; smaller tiles read more shared memory
}

var tiles = [...]tile{
	{[3]string{"matmul_nn_large", "matmul_nt_large", "matmul_tn_large"}, 128, 128, 256, 4},
	{[3]string{"matmul_nn_medium", "matmul_nt_medium", "matmul_tn_medium"}, 64, 64, 128, 5},
	{[3]string{"matmul_nn_small", "matmul_nt_small", "matmul_tn_small"}, 32, 64, 64, 6},
}

func (t *tile) blocks(m, n int) int { return blocks(m, t.rows) * blocks(n, t.cols) }

// time estimates the relative time of an (m, n) product from the multiprocessor with the most blocks. A multiprocessor
// has four units, and a block uses one per 32 threads.
func (t *tile) time(m, n, multiprocessors int) int {
	most := max(blocks(t.blocks(m, n), multiprocessors), 4*32/t.threads)
	return most * t.rows * t.cols * t.cost
}

// tileFor returns the fastest tile for an (m, n) product. Chains over k can't be split, so small products need small
// tiles to fill a GPU.
func tileFor(m, n, multiprocessors int) *tile {
	best := &tiles[0]
	for i := range tiles {
		if t := &tiles[i]; t.time(m, n, multiprocessors) < best.time(m, n, multiprocessors) {
			best = t
		}
	}
	return best
}

func (o ops) MatMul(t kernel.Trans, c, a, b kernel.Buffer, m, n, k int, accumulate bool) {
	by := cmp.Or(o.tile, tileFor(m, n, o.info.Multiprocessors))
	o.launch(by.kernels[t], [3]int{by.blocks(m, n), 1, 1}, by.threads,
		address(c), address(a), address(b), i32(m), i32(n), i32(k), flag(accumulate))
}
