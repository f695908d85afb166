package kernelbench

import (
	"fmt"

	"shoal/kernel"
	"shoal/kernel/cpu"
	"shoal/kernel/ref"
)

// Op is one op at one size.
type Op struct {
	Name, Shape string
	FLOPs       float64                // per call if the op is compute-bound, otherwise 0
	Bytes       float64                // minimum memory traffic per call if the op is memory-bound
	setup       func(d *device) func() // allocates the buffers and returns a function that calls the op
}

// device makes buffers that live as long as one op's measurement.
type device struct {
	kernel.Device
	live []kernel.Buffer
	seed uint64
}

func (d *device) alloc(t kernel.DType, n int) kernel.Buffer {
	b := d.Alloc(kernel.Other, t, n)
	d.live = append(d.live, b)
	return b
}

// zeros returns a zeroed buffer for an output.
func (d *device) zeros(t kernel.DType, n int) kernel.Buffer {
	b := d.alloc(t, n)
	d.Zero(b)
	return b
}

// floats returns normally distributed values, which repeat after 2^20 elements.
func (d *device) floats(n int) kernel.Buffer {
	x := make([]float32, n)
	d.seed++
	ref.FillNormal(x[:min(n, 1<<20)], d.seed, 0, 1)
	for made := 1 << 20; made < n; made *= 2 {
		copy(x[made:], x[:made])
	}
	b := d.alloc(kernel.F32, n)
	d.Upload(b, kernel.Bytes(x))
	return b
}

// ids returns n random values in [0, most).
func (d *device) ids(n, most int) kernel.Buffer {
	x := make([]int32, n)
	for i := range x {
		d.seed++
		x[i] = int32(ref.Counter(d.seed, uint64(i)) % uint64(most))
	}
	b := d.alloc(kernel.I32, n)
	d.Upload(b, kernel.Bytes(x))
	return b
}

func (d *device) free() {
	for _, b := range d.live {
		d.Free(b)
	}
	d.live = nil
}

// Sizes gives the sizes at which to measure the ops.
type Sizes struct {
	Products    [][3]int // m, n, k
	Attention   []kernel.AttentionShape
	Rows, Width int // shape of the activations
	Vocab       int
	Elements    int // length for elementwise ops
}

// layers has the sizes of small and larger models. Elements matches a microbatch's activations, 1 MiB.
var layers = Sizes{
	Products:  [][3]int{{512, 512, 512}, {512, 1536, 384}, {1088, 192, 64}},
	Attention: []kernel.AttentionShape{{B: 64, T: 17, H: 4, D: 16}, {B: 2, T: 256, H: 6, D: 64, Causal: true}},
	Rows:      512, Width: 384, Vocab: 1024, Elements: 1 << 18,
}

// GPTSizes returns sizes that keep a GPU busy: a GPT of 12 blocks and width 768 on 8 samples of 1024 tokens, plus one
// large product.
func GPTSizes() Sizes {
	return Sizes{
		Products:  [][3]int{{8192, 768, 768}, {8192, 3072, 768}, {4096, 4096, 4096}},
		Attention: []kernel.AttentionShape{{B: 8, T: 1024, H: 12, D: 64, Causal: true}},
		Rows:      8192, Width: 768, Vocab: 8192, Elements: 1 << 24,
	}
}

// Ops returns the ops that dominate a training step, at the sizes of small and larger models. It includes the softmax
// inside kernel/cpu's attention.
func Ops() []Op {
	list := layers.Ops()
	for _, s := range layers.Attention {
		list = append(list, softmax(s.B*s.H*s.T, s.T)...)
	}
	return list
}

// Ops returns the ops that dominate a training step. They run on any kernel.Device.
func (s *Sizes) Ops() []Op {
	var list []Op
	for _, p := range s.Products {
		for _, t := range []kernel.Trans{kernel.NN, kernel.NT, kernel.TN} {
			list = append(list, Products(t, p[0], p[1], p[2], 1))
		}
	}
	for _, a := range s.Attention {
		list = append(list, attention(a)...)
		if a.Causal {
			list = append(list, groupedAttention(a.Grouped())...)
		}
	}
	list = append(list, rowOps(s.Rows, s.Width, s.Vocab)...)
	return append(list, elementOps(s.Elements)...)
}

// Products returns an Op that computes count products of one size, each with its own matrices. Attention does dozens of
// small products like this, one per head.
func Products(t kernel.Trans, m, n, k, count int) Op {
	shape := fmt.Sprintf("%dx%dx%d", m, n, k)
	if count > 1 {
		shape = fmt.Sprintf("%d of %s", count, shape)
	}
	flops := 2 * float64(m) * float64(n) * float64(k) * float64(count)
	return Op{"MatMul " + t.String(), shape, flops, 0, func(d *device) func() {
		c, a, b := d.zeros(kernel.F32, count*m*n), d.floats(count*m*k), d.floats(count*k*n)
		return func() {
			for i := range count {
				d.MatMul(t, c.Slice(i*m*n, m*n), a.Slice(i*m*k, m*k), b.Slice(i*k*n, k*n), m, n, k, false)
			}
		}
	}}
}

// attention returns both attention passes. Their FLOPs count two products forward and five backward, halved if causal.
func attention(s kernel.AttentionShape) []Op {
	n := s.B * s.T * s.H * s.D
	product := 2 * float64(n) * float64(s.T)
	shape := fmt.Sprintf("%dx%dx%dx%d", s.B, s.T, s.H, s.D)
	if s.Causal {
		product /= 2
		shape += " causal"
	}
	return []Op{
		{"Attention", shape, 2 * product, 0, func(d *device) func() {
			y, stats, qkv := d.zeros(kernel.F32, n), d.zeros(kernel.F32, 2*s.B*s.H*s.T), d.floats(3*n)
			return func() { d.Attention(y, stats, qkv, s) }
		}},
		{"AttentionBackward", shape, 5 * product, 0, func(d *device) func() {
			y, stats, qkv := d.zeros(kernel.F32, n), d.zeros(kernel.F32, 2*s.B*s.H*s.T), d.floats(3*n)
			d.Attention(y, stats, qkv, s)
			dqkv, dy := d.zeros(kernel.F32, 3*n), d.floats(n)
			return func() { d.AttentionBackward(dqkv, dy, y, qkv, stats, s) }
		}},
	}
}

// groupedAttention returns both passes of causal attention, with three query heads per key head if s allows.
func groupedAttention(s kernel.GroupedShape) []Op {
	if s.H%3 == 0 {
		s.KV = s.H / 3
	}
	rows := s.B * s.T
	n, kv := rows*s.H*s.D, rows*s.KV*s.D
	product, shape := float64(n)*float64(s.T), fmt.Sprintf("%dx%dx%d/%dx%d", s.B, s.T, s.H, s.KV, s.D)
	pass := func(backward bool) func(d *device) func() {
		return func(d *device) func() {
			y, stats := d.zeros(kernel.F32, n), d.zeros(kernel.F32, 2*rows*s.H)
			q, k, v := d.floats(n), d.floats(kv), d.floats(kv)
			forward := func() { d.GroupedAttention(y, stats, q, k, v, s) }
			if !backward {
				return forward
			}
			forward()
			dq, dk, dv, dy := d.zeros(kernel.F32, n), d.zeros(kernel.F32, kv), d.zeros(kernel.F32, kv), d.floats(n)
			return func() { d.GroupedAttentionBackward(dq, dk, dv, dy, y, q, k, v, stats, s) }
		}
	}
	return []Op{
		{"GroupedAttention", shape, 2 * product, 0, pass(false)},
		{"GroupedAttentionBackward", shape, 5 * product, 0, pass(true)},
	}
}

// rope uses true rotations, so that the values keep their size from call to call.
func rope(rows, cols int) Op {
	const width = 64
	heads := max(cols/width, 1)
	n := rows * heads * width
	return Op{"RoPE", fmt.Sprintf("%dx%dx%d", rows, heads, width), 0, 8 * float64(n), func(d *device) func() {
		x, table, angles := d.floats(n), d.alloc(kernel.F32, rows*width), make([]float32, rows*width)
		ref.RoPETable(angles, ref.RoPEFrequencies(width, 1e4), 0)
		d.Upload(table, kernel.Bytes(angles))
		return func() { d.RoPE(x, table, rows, heads, width, rows, false) }
	}}
}

// softmax returns the softmax passes inside kernel/cpu's attention, for (rows, cols) scores.
func softmax(rows, cols int) []Op {
	n, room, shape := rows*cols, cpu.SoftmaxLen(rows, cols), fmt.Sprintf("%dx%d", rows, cols)
	const scale = 0.125
	return []Op{
		{"Softmax", shape, 0, 8 * float64(n), func(d *device) func() {
			e, stats := d.floats(room), d.zeros(kernel.F32, 2*rows)
			return func() { d.Device.(*cpu.Device).Softmax(e, stats, rows, cols, scale) }
		}},
		{"SoftmaxBackward", shape, 0, 16 * float64(n), func(d *device) func() {
			e, ds, stats, delta := d.floats(room), d.floats(room), d.zeros(kernel.F32, 2*rows), d.floats(rows)
			d.Device.(*cpu.Device).Softmax(e, stats, rows, cols, scale)
			return func() { d.Device.(*cpu.Device).SoftmaxBackward(e, ds, stats, delta, rows, cols, scale) }
		}},
	}
}

func rowOps(rows, width, vocab int) []Op {
	n := rows * width
	shape := fmt.Sprintf("%dx%d", rows, width)
	logits := fmt.Sprintf("%dx%d", rows, vocab)
	return []Op{
		{"LayerNorm", shape, 0, 8 * float64(n), func(d *device) func() {
			y, mean, rstd := d.zeros(kernel.F32, n), d.zeros(kernel.F32, rows), d.zeros(kernel.F32, rows)
			x, gamma, beta := d.floats(n), d.floats(width), d.floats(width)
			return func() { d.LayerNorm(y, mean, rstd, x, gamma, beta, rows, width) }
		}},
		{"LayerNormBackward", shape, 0, 12 * float64(n), func(d *device) func() {
			y, mean, rstd := d.zeros(kernel.F32, n), d.zeros(kernel.F32, rows), d.zeros(kernel.F32, rows)
			x, gamma, beta := d.floats(n), d.floats(width), d.floats(width)
			d.LayerNorm(y, mean, rstd, x, gamma, beta, rows, width)
			dgamma, dbeta, dy := d.zeros(kernel.F32, width), d.zeros(kernel.F32, width), d.floats(n)
			return func() { d.LayerNormBackward(y, dgamma, dbeta, dy, x, mean, rstd, gamma, rows, width) }
		}},
		{"RMSNorm", shape, 0, 8 * float64(n), func(d *device) func() {
			y, rstd, x, gamma := d.zeros(kernel.F32, n), d.zeros(kernel.F32, rows), d.floats(n), d.floats(width)
			return func() { d.RMSNorm(y, rstd, x, gamma, rows, width, 1e-5) }
		}},
		{"RMSNormBackward", shape, 0, 12 * float64(n), func(d *device) func() {
			dx, dgamma := d.zeros(kernel.F32, n), d.zeros(kernel.F32, width)
			dy, x, rstd, gamma := d.floats(n), d.floats(n), d.floats(rows), d.floats(width)
			return func() { d.RMSNormBackward(dx, dgamma, dy, x, rstd, gamma, rows, width) }
		}},
		rope(rows, width),
		{"AddRows", shape, 0, 8 * float64(n), func(d *device) func() {
			y, x, table := d.zeros(kernel.F32, n), d.floats(n), d.floats(width)
			return func() { d.AddRows(y, x, table, rows, width, 1) }
		}},
		{"SumRows", shape, 0, 4 * float64(n), func(d *device) func() {
			table, dy := d.zeros(kernel.F32, width), d.floats(n)
			return func() { d.SumRows(table, dy, rows, width, 1) }
		}},
		{"CrossEntropy", logits, 0, 8 * float64(rows*vocab), func(d *device) func() {
			loss, dlogits := d.zeros(kernel.F32, rows), d.zeros(kernel.F32, rows*vocab)
			x, labels := d.floats(rows*vocab), d.ids(rows, vocab)
			return func() { d.CrossEntropy(loss, dlogits, x, labels, rows, vocab) }
		}},
		{"Embedding", shape, 0, 8 * float64(n), func(d *device) func() {
			y, table, ids := d.zeros(kernel.F32, n), d.floats(vocab*width), d.ids(rows, vocab)
			return func() { d.Embedding(y, table, ids, rows, width) }
		}},
		{"EmbeddingBackward", shape, 0, 4 * float64(n+vocab*width), func(d *device) func() {
			table, dy, ids := d.zeros(kernel.F32, vocab*width), d.floats(n), d.ids(rows, vocab)
			return func() { d.EmbeddingBackward(table, dy, ids, rows, width) }
		}},
	}
}

// elementOps returns the elementwise ops. size is the memory traffic per element in bytes, over all operands.
func elementOps(elements int) []Op {
	shape := fmt.Sprint(elements)
	through := func(name string, size int, setup func(d *device) func()) Op {
		return Op{name, shape, 0, float64(size) * float64(elements), setup}
	}
	f32, bf16, i32 := kernel.F32, kernel.BF16, kernel.I32
	return []Op{
		through("GELU", 8, func(d *device) func() {
			y, x := d.zeros(f32, elements), d.floats(elements)
			return func() { d.GELU(y, x) }
		}),
		through("GELUBackward", 12, func(d *device) func() {
			dx, x, dy := d.zeros(f32, elements), d.floats(elements), d.floats(elements)
			return func() { d.GELUBackward(dx, x, dy) }
		}),
		through("GELUErf", 8, func(d *device) func() {
			y, x := d.zeros(f32, elements), d.floats(elements)
			return func() { d.GELUErf(y, x) }
		}),
		through("GELUErfBackward", 12, func(d *device) func() {
			dx, x, dy := d.zeros(f32, elements), d.floats(elements), d.floats(elements)
			return func() { d.GELUErfBackward(dx, x, dy) }
		}),
		through("Mul", 12, func(d *device) func() {
			y, a, b := d.zeros(f32, elements), d.floats(elements), d.floats(elements)
			return func() { d.Mul(y, a, b) }
		}),
		through("Scale", 8, func(d *device) func() {
			y, x := d.zeros(f32, elements), d.floats(elements)
			return func() { d.Scale(y, x, 0.22) }
		}),
		through("SwiGLU", 12, func(d *device) func() {
			y, gate, up := d.zeros(f32, elements), d.floats(elements), d.floats(elements)
			return func() { d.SwiGLU(y, gate, up) }
		}),
		through("SwiGLUBackward", 20, func(d *device) func() {
			dgate, dup := d.zeros(f32, elements), d.zeros(f32, elements)
			gate, up, dy := d.floats(elements), d.floats(elements), d.floats(elements)
			return func() { d.SwiGLUBackward(dgate, dup, gate, up, dy) }
		}),
		through("ReLU", 8, func(d *device) func() {
			y, x := d.zeros(f32, elements), d.floats(elements)
			return func() { d.ReLU(y, x) }
		}),
		through("Add", 12, func(d *device) func() {
			y, a, b := d.zeros(f32, elements), d.floats(elements), d.floats(elements)
			return func() { d.Add(y, a, b) }
		}),
		through("MaxAbs", 4, func(d *device) func() {
			top, x := d.zeros(f32, 1), d.floats(elements)
			return func() { d.MaxAbs(top, x) }
		}),
		through("Quantize", 12, func(d *device) func() {
			acc, g := d.zeros(i32, elements), d.floats(elements)
			return func() { d.Quantize(acc, g, 20) }
		}),
		through("QuantizeStochastic", 12, func(d *device) func() {
			acc, g := d.zeros(i32, elements), d.floats(elements)
			return func() { d.QuantizeStochastic(acc, g, 11, 1) }
		}),
		through("AddI32", 12, func(d *device) func() {
			acc, x := d.zeros(i32, elements), d.ids(elements, 1<<20)
			return func() { d.AddI32(acc, x) }
		}),
		through("SumSquares", 4, func(d *device) func() {
			total, x := d.zeros(i32, 4), d.ids(elements, 1<<20)
			return func() { d.SumSquares(total, x) }
		}),
		through("AdamW", 28, func(d *device) func() {
			p, m, v, q := d.floats(elements), d.zeros(f32, elements), d.zeros(f32, elements), d.ids(elements, 1<<20)
			h := kernel.AdamW{Scale: 1e-6, LR: 1e-3, Beta1: .9, Beta2: .999, Eps: 1e-8, C1: 1, C2: 1}
			return func() { d.AdamW(p, m, v, q, h) }
		}),
		through("ToBF16", 6, func(d *device) func() {
			h, x := d.zeros(bf16, elements), d.floats(elements)
			return func() { d.ToBF16(h, x) }
		}),
		through("FromBF16", 6, func(d *device) func() {
			x, h := d.zeros(f32, elements), d.zeros(bf16, elements)
			return func() { d.FromBF16(x, h) }
		}),
		through("Dequantize", 4, func(d *device) func() {
			levels, scales := d.floats(16), d.floats(elements/kernel.ScaleBlock)
			n := scales.Len * kernel.ScaleBlock
			x, codes := d.zeros(f32, n), d.ids(n/8, 1<<30)
			return func() { d.Dequantize(x, codes, levels, scales) }
		}),
	}
}

// Copy returns the baseline for memory-bound ops.
func Copy() Op {
	elements := layers.Elements
	return Op{"Copy", fmt.Sprint(elements), 0, 8 * float64(elements), func(d *device) func() {
		dst, src := d.zeros(kernel.F32, elements), d.floats(elements)
		return func() { d.Copy(dst, src) }
	}}
}
