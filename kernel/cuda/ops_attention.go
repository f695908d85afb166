//go:build !nocuda && (linux || darwin || windows) && (amd64 || arm64)

package cuda

import (
	"shoal/kernel"
	"shoal/kernel/ref"
)

func (o ops) Attention(y, stats, qkv kernel.Buffer, s kernel.AttentionShape) {
	o.launch("attention", headBlocks(s), 128, address(y), address(stats), address(qkv),
		i32(s.T), i32(s.H), i32(s.D), i32(s.B*s.H), flag(s.Causal), f32(ref.AttentionScale(s.D)))
}

func (o ops) AttentionBackward(dqkv, dy, y, qkv, stats kernel.Buffer, s kernel.AttentionShape) {
	rows := s.B * s.H * s.T
	delta := o.scratch(4 * rows) // (B,H,T)
	o.halfWarps("attention_delta", rows, delta, address(dy), address(y), i32(s.T), i32(s.H), i32(s.D), i64(rows))
	for _, half := range [...]string{"attention_rows", "attention_positions"} {
		o.launch(half, headBlocks(s), 128, address(dqkv), address(dy), delta, address(qkv), address(stats),
			i32(s.T), i32(s.H), i32(s.D), i32(s.B*s.H), flag(s.Causal), f32(ref.AttentionScale(s.D)))
	}
}

// headBlocks returns the grid for the kernels of attention.cu: one block per 64 rows and 64 columns of each head.
func headBlocks(s kernel.AttentionShape) [3]int {
	return [3]int{blocks(s.T, 64) * blocks(s.D, 64) * s.B * s.H, 1, 1}
}
