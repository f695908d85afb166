//go:build !nocuda && (linux || darwin || windows) && (amd64 || arm64)

package cuda

import (
	"shoal/kernel"
	"shoal/kernel/ref"
)

// headKernels names the attention kernels for heads of up to width elements. Smaller heads are padded.
type headKernels struct {
	width            int
	forward, dq, dkv string
	rows             int // rows per block of dq or dkv; forward uses panelRows
}

var (
	narrow = headKernels{64, "fast_attention_64", "fast_attention_dq_64", "fast_attention_dkv_64", 128}
	wide   = headKernels{128, "fast_attention_128", "fast_attention_dq_128", "fast_attention_dkv_128", 64}
)

func kernelsFor(s kernel.AttentionShape) headKernels {
	if s.D <= narrow.width {
		return narrow
	}
	return wide
}

// partBytes returns the size of q, k, v or dy, rounded and padded.
func (h headKernels) partBytes(s kernel.AttentionShape) int {
	return s.B * s.H * blocks(s.T, panelRows) * panelRows * h.width * 2
}

func (o fastOps) Attention(y, stats, qkv kernel.Buffer, s kernel.AttentionShape) {
	by := kernelsFor(s)
	switch {
	case s.D > by.width:
		o.ops.Attention(y, stats, qkv, s)
		return
	case y.Len == 0:
		return
	}
	packed := o.scratch(3 * by.partBytes(s))
	o.packHeads(packed, qkv, 3, by, s)
	o.launch(by.forward, [3]int{s.B * s.H, blocks(s.T, panelRows), 1}, 128, address(y), address(stats), packed,
		i32(s.T), i32(s.H), i32(s.D), flag(s.Causal), f32(ref.AttentionScale(s.D)))
}

func (o fastOps) AttentionBackward(dqkv, dy, y, qkv, stats kernel.Buffer, s kernel.AttentionShape) {
	by := kernelsFor(s)
	switch {
	case s.D > by.width:
		o.ops.AttentionBackward(dqkv, dy, y, qkv, stats, s)
		return
	case y.Len == 0:
		return
	}
	heads, padded, part := s.B*s.H, blocks(s.T, panelRows)*panelRows, by.partBytes(s)
	packed := o.scratch(4*part + heads*padded*8)
	rows := packed + uint64(4*part) // 2 floats each
	o.packHeads(packed, qkv, 3, by, s)
	o.packHeads(packed+uint64(3*part), dy, 1, by, s)
	o.launch("fast_attention_rows", [3]int{heads, padded / 8, 1}, 256, rows, address(dy), address(y), address(stats),
		i32(s.T), i32(s.H), i32(s.D))
	for _, name := range [...]string{by.dq, by.dkv} {
		o.launch(name, [3]int{heads, padded / by.rows, 1}, 128, address(dqkv), packed, rows,
			i32(s.T), i32(s.H), i32(s.D), flag(s.Causal), f32(ref.AttentionScale(s.D)))
	}
}

// packHeads rounds x (B,T,parts,H,D).
func (o fastOps) packHeads(packed uint64, x kernel.Buffer, parts int, by headKernels, s kernel.AttentionShape) {
	o.launch("fast_pack_heads", [3]int{s.B * s.H, blocks(s.T, panelRows), parts}, 256, packed, address(x),
		i32(s.T), i32(s.H), i32(s.D), i32(parts), i32(by.width))
}
