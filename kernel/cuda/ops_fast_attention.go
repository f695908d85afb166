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

// kernelsFor returns the fast kernels for s, or false if the exact kernels should be used. One such case is attention
// with a KV cache: it has too few queries to justify rounding the whole cache. Another is a sliding window.
func kernelsFor(s kernel.GroupedShape) (by headKernels, ok bool) {
	by = wide
	if s.D <= narrow.width {
		by = narrow
	}
	return by, s.D <= by.width && s.Past == 0 && (s.Window == 0 || s.Window >= s.T)
}

// packedBytes returns the size of an operand with this many heads, rounded and padded.
func (h headKernels) packedBytes(heads int, s kernel.GroupedShape) int {
	return s.B * heads * blocks(s.T, panelRows) * panelRows * h.width * 2
}

func (o fastOps) Attention(y, stats, qkv kernel.Buffer, s kernel.AttentionShape) {
	o.attention(y, stats, joined(qkv, s), s.Grouped())
}

func (o fastOps) AttentionBackward(dqkv, dy, y, qkv, stats kernel.Buffer, s kernel.AttentionShape) {
	o.attentionBackward(joined(dqkv, s), dy, y, stats, joined(qkv, s), s.Grouped())
}

func (o fastOps) GroupedAttention(y, stats, q, k, v kernel.Buffer, s kernel.GroupedShape) {
	o.attention(y, stats, separate(q, k, v, s), s)
}

func (o fastOps) GroupedAttentionBackward(dq, dk, dv, dy, y, q, k, v, stats kernel.Buffer, s kernel.GroupedShape) {
	o.attentionBackward(separate(dq, dk, dv, s), dy, y, stats, separate(q, k, v, s), s)
}

func (o fastOps) attention(y, stats kernel.Buffer, x operands, s kernel.GroupedShape) {
	by, ok := kernelsFor(s)
	if !ok {
		o.ops.attention(y, stats, x, s)
		return
	}
	q := o.scratch(by.packedBytes(s.H+2*s.KV, s))
	k := o.packHeads(q, x.q, x.ldq, s.H, by, s)
	v := o.packHeads(k, x.k, x.ldk, s.KV, by, s)
	o.packHeads(v, x.v, x.ldk, s.KV, by, s)
	o.launch(by.forward, [3]int{s.B * s.H, blocks(s.T, panelRows), 1}, 128, address(y), address(stats), q, k, v,
		i32(s.T), i32(s.H), i32(s.D), i32(s.H/s.KV), flag(s.Causal), f32(ref.AttentionScale(s.D)))
}

func (o fastOps) attentionBackward(dx operands, dy, y, stats kernel.Buffer, x operands, s kernel.GroupedShape) {
	by, ok := kernelsFor(s)
	if !ok {
		o.ops.attentionBackward(dx, dy, y, stats, x, s)
		return
	}
	padded := blocks(s.T, panelRows) * panelRows
	rowBytes, shareBytes := s.B*s.H*padded*8, 0
	if s.KV < s.H { // each query head writes its own share of dk and dv
		shareBytes = 4 * y.Len
	}
	q := o.scratch(by.packedBytes(2*s.H+2*s.KV, s) + rowBytes + 2*shareBytes)
	k := o.packHeads(q, x.q, x.ldq, s.H, by, s)
	v := o.packHeads(k, x.k, x.ldk, s.KV, by, s)
	packedDY := o.packHeads(v, x.v, x.ldk, s.KV, by, s)
	rows := o.packHeads(packedDY, address(dy), s.H*s.D, s.H, by, s) // 2 floats each
	o.launch("fast_attention_rows", [3]int{s.B * s.H, padded / 8, 1}, 256, rows, address(dy), address(y), address(stats),
		i32(s.T), i32(s.H), i32(s.D))
	sharing := s.H / s.KV
	backward := func(name string, aGradient, vGradient uint64, ld int, a, b, da, db uint64) {
		o.launch(name, [3]int{s.B * s.H, padded / by.rows, 1}, 128, aGradient, vGradient, i64(ld), a, b, da, db, rows,
			i32(s.T), i32(s.H), i32(s.D), i32(sharing), flag(s.Causal), f32(ref.AttentionScale(s.D)))
	}
	backward(by.dq, dx.q, 0, dx.ldq, q, k, packedDY, v)
	if sharing == 1 {
		backward(by.dkv, dx.k, dx.v, dx.ldk, k, q, v, packedDY)
		return
	}
	kShares, vShares, n := rows+uint64(rowBytes), rows+uint64(rowBytes+shareBytes), y.Len/sharing
	backward(by.dkv, kShares, vShares, s.H*s.D, k, q, v, packedDY)
	o.elements("fast_add_heads", n, dx.k, kShares, i64(n), i32(sharing), i32(s.D))
	o.elements("fast_add_heads", n, dx.v, vShares, i64(n), i32(sharing), i32(s.D))
}

// packHeads rounds x (B,T,heads,D), whose rows are ld apart. It returns the address that follows the result.
func (o fastOps) packHeads(packed, x uint64, ld, heads int, by headKernels, s kernel.GroupedShape) uint64 {
	o.launch("fast_pack_heads", [3]int{s.B * heads, blocks(s.T, panelRows), 1}, 256, packed, x, i64(ld),
		i32(s.T), i32(heads), i32(s.D), i32(by.width))
	return packed + uint64(by.packedBytes(heads, s))
}
