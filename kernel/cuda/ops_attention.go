//go:build !nocuda && (linux || darwin || windows) && (amd64 || arm64)

package cuda

import (
	"shoal/kernel"
	"shoal/kernel/ref"
)

// operands locates the q, k and v of an attention op, or their gradients.
type operands struct {
	q, k, v  uint64
	ldq, ldk int // row strides: of q, and of k and v
}

// joined returns the operands in qkv, whose rows hold all three.
func joined(qkv kernel.Buffer, s kernel.AttentionShape) operands {
	at, c := address(qkv), s.H*s.D
	return operands{at, at + uint64(4*c), at + uint64(8*c), 3 * c, 3 * c}
}

func separate(q, k, v kernel.Buffer, s kernel.GroupedShape) operands {
	return operands{address(q), address(k), address(v), s.H * s.D, s.KV * s.D}
}

func (o ops) Attention(y, stats, qkv kernel.Buffer, s kernel.AttentionShape) {
	o.attention(y, stats, joined(qkv, s), s.Grouped())
}

func (o ops) AttentionBackward(dqkv, dy, y, qkv, stats kernel.Buffer, s kernel.AttentionShape) {
	o.attentionBackward(joined(dqkv, s), dy, y, stats, joined(qkv, s), s.Grouped())
}

func (o ops) GroupedAttention(y, stats, q, k, v kernel.Buffer, s kernel.GroupedShape) {
	o.attention(y, stats, separate(q, k, v, s), s)
}

func (o ops) GroupedAttentionBackward(dq, dk, dv, dy, y, q, k, v, stats kernel.Buffer, s kernel.GroupedShape) {
	o.attentionBackward(separate(dq, dk, dv, s), dy, y, stats, separate(q, k, v, s), s)
}

func (o ops) attention(y, stats kernel.Buffer, x operands, s kernel.GroupedShape) {
	o.headBlocks("attention", s.H, x, s, address(y), address(stats), x.q, x.k, x.v, i32(s.Past))
}

func (o ops) attentionBackward(dx operands, dy, y, stats kernel.Buffer, x operands, s kernel.GroupedShape) {
	rows := s.B * s.H * s.T
	delta := o.scratch(4 * rows) // (B,H,T)
	o.halfWarps("attention_delta", rows, delta, address(dy), address(y), i32(s.T), i32(s.H), i32(s.D), i64(rows))
	o.headBlocks("attention_rows", s.H, x, s, dx.q, address(dy), delta, x.q, x.k, x.v, address(stats))
	o.headBlocks("attention_positions", s.KV, x, s, dx.k, dx.v, address(dy), delta, x.q, x.k, x.v, address(stats))
}

// headBlocks queues a kernel of attention.cu, with one block per 64 rows and 64 columns of each head. args are the
// arguments before SHAPE.
func (o ops) headBlocks(name string, heads int, x operands, s kernel.GroupedShape, args ...uint64) {
	all := append(make([]uint64, 0, 24), args...) // stays on the stack
	window := s.Past + s.T
	if s.Window > 0 {
		window = min(window, s.Window)
	}
	all = append(all, i32(s.B), i32(s.T), i32(s.H), i32(s.KV), i32(s.D), flag(s.Causal), i32(window),
		f32(ref.AttentionScale(s.D)), i64(x.ldq), i64(x.ldk))
	o.launch(name, [3]int{blocks(s.T, 64) * blocks(s.D, 64) * s.B * heads, 1, 1}, 128, all...)
}
