package wasm

import (
	"math"

	"shoal/kernel"
)

// ops implements the ops for buffers that are already checked. Each queues a command with the method's arguments in
// order, as kern/kern.c expects.
type ops struct {
	queue   *queue
	workers int
}

var _ kernel.Ops = ops{}

// The kernels' functions. A command's number is firstOp + one of these.
const (
	matMul = iota
	addRows
	sumRows
	add
	zero
	copyElements
	gelu
	geluBackward
	geluErf
	geluErfBackward
	swiGLU
	swiGLUBackward
	relu
	reluBackward
	layerNorm
	rmsNorm
	normColumns
	normBackward
	rope
	attention
	attentionBackward
	groupedAttention
	groupedAttentionBackward
	embedding
	embeddingBackward
	meanRows
	meanRowsBackward
	crossEntropy
	argmax
	sum
	maxAbs
	quantize
	quantizeStochastic
	addI32
	sumSquares
	adamW
	toBF16
	fromBF16
	dequantize
	matMulCompact
	mul
	scale
)

var names = [...]string{
	matMul: "mat_mul", addRows: "add_rows", sumRows: "sum_rows", add: "add", zero: "zero", copyElements: "copy",
	gelu: "gelu", geluBackward: "gelu_backward", relu: "relu", reluBackward: "relu_backward",
	geluErf: "gelu_erf", geluErfBackward: "gelu_erf_backward", swiGLU: "swiglu", swiGLUBackward: "swiglu_backward",
	layerNorm: "layer_norm", rmsNorm: "rms_norm", normColumns: "norm_columns", normBackward: "norm_backward",
	rope: "rope", attention: "attention", attentionBackward: "attention_backward",
	groupedAttention: "grouped_attention", groupedAttentionBackward: "grouped_attention_backward",
	embedding: "embedding", embeddingBackward: "embedding_backward",
	meanRows: "mean_rows", meanRowsBackward: "mean_rows_backward",
	crossEntropy: "cross_entropy", argmax: "argmax", sum: "sum", maxAbs: "max_abs",
	quantize: "quantize", quantizeStochastic: "quantize_stochastic", addI32: "add_i32", sumSquares: "sum_squares",
	adamW: "adam_w", toBF16: "to_bf16", fromBF16: "from_bf16", dequantize: "dequantize",
	matMulCompact: "mat_mul_compact", mul: "mul", scale: "scale",
}

// opNames returns the function names in a form that JavaScript accepts.
func opNames() []any {
	s := make([]any, len(names))
	for i, n := range names {
		s[i] = n
	}
	return s
}

// opName returns the function name for a command number.
func opName(what int) string {
	if what < firstOp || what >= firstOp+len(names) {
		return "a command"
	}
	return names[what-firstOp]
}

// grain is the least work that is worth a separate part, counted in elementwise additions. It takes about 10 us.
const grain = 1 << 15

// op starts the command for an op; work is its cost, counted in additions. With several workers there are up to two
// parts per worker, so the others can do more when one has to wait for a core.
func (o ops) op(number, work int) command {
	most := 1
	if o.workers > 1 {
		most = 2 * o.workers
	}
	c := newCommand(firstOp+number, min(max(work/grain, 1), most))
	c.long = work >= grain
	return c
}

func (c command) buffers(bs ...kernel.Buffer) command {
	for _, b := range bs {
		c = c.with(address(b), uint32(b.Len))
	}
	return c
}

// ints appends sizes. They are below 2^31 whenever there is anything to compute.
func (c command) ints(vs ...int) command {
	for _, v := range vs {
		c = c.with(uint32(int32(min(v, math.MaxInt32))))
	}
	return c
}

func (c command) floats(vs ...float32) command {
	for _, v := range vs {
		c = c.with(math.Float32bits(v))
	}
	return c
}

func (c command) bool(b bool) command {
	if b {
		return c.with(1)
	}
	return c.with(0)
}

func (o ops) MatMul(t kernel.Trans, c, a, b kernel.Buffer, m, n, k int, accumulate bool) {
	o.queue.add(o.op(matMul, c.Len*k/8).ints(int(t)).buffers(c, a, b).ints(m, n, k).bool(accumulate))
}

// MatMulCompact implements kernel.CompactOps.
func (o ops) MatMulCompact(t kernel.Trans, c, a, b kernel.Buffer, m, n, k int, accumulate bool) {
	o.queue.add(o.op(matMulCompact, c.Len*k/8).ints(int(t)).buffers(c, a, b).ints(m, n, k).bool(accumulate).
		bool(b.Mem.DType() == kernel.I32))
}

func (o ops) AddRows(y, x, table kernel.Buffer, rows, cols, period int) {
	o.queue.add(o.op(addRows, y.Len).buffers(y, x, table).ints(rows, cols, period))
}

func (o ops) SumRows(dtable, dy kernel.Buffer, rows, cols, period int) {
	o.queue.add(o.op(sumRows, dy.Len).buffers(dtable, dy).ints(rows, cols, period))
}

func (o ops) Add(y, a, b kernel.Buffer) { o.queue.add(o.op(add, y.Len).buffers(y, a, b)) }

func (o ops) Mul(y, a, b kernel.Buffer) { o.queue.add(o.op(mul, y.Len).buffers(y, a, b)) }

func (o ops) Scale(y, x kernel.Buffer, by float32) {
	o.queue.add(o.op(scale, y.Len).buffers(y, x).floats(by))
}

func (o ops) Zero(y kernel.Buffer) {
	o.queue.add(o.op(zero, y.Len/2).buffers(y).ints(y.Mem.DType().Size()))
}

func (o ops) Copy(dst, src kernel.Buffer) {
	o.queue.add(o.op(copyElements, dst.Len/2).buffers(dst, src).ints(dst.Mem.DType().Size()))
}

func (o ops) GELU(y, x kernel.Buffer) { o.queue.add(o.op(gelu, 4*y.Len).buffers(y, x)) }

func (o ops) GELUBackward(dx, x, dy kernel.Buffer) {
	o.queue.add(o.op(geluBackward, 6*dx.Len).buffers(dx, x, dy))
}

func (o ops) GELUErf(y, x kernel.Buffer) {
	o.queue.add(o.op(geluErf, 6*y.Len).buffers(y, x))
}

func (o ops) GELUErfBackward(dx, x, dy kernel.Buffer) {
	o.queue.add(o.op(geluErfBackward, 6*dx.Len).buffers(dx, x, dy))
}

func (o ops) SwiGLU(y, gate, up kernel.Buffer) {
	o.queue.add(o.op(swiGLU, 4*y.Len).buffers(y, gate, up))
}

func (o ops) SwiGLUBackward(dgate, dup, gate, up, dy kernel.Buffer) {
	o.queue.add(o.op(swiGLUBackward, 6*dy.Len).buffers(dgate, dup, gate, up, dy))
}

func (o ops) ReLU(y, x kernel.Buffer) { o.queue.add(o.op(relu, y.Len).buffers(y, x)) }

func (o ops) ReLUBackward(dx, x, dy kernel.Buffer) {
	o.queue.add(o.op(reluBackward, dx.Len).buffers(dx, x, dy))
}

func (o ops) LayerNorm(y, mean, rstd, x, gamma, beta kernel.Buffer, rows, cols int) {
	o.LayerNormWithEps(y, mean, rstd, x, gamma, beta, rows, cols, kernel.LayerNormEps)
}

func (o ops) LayerNormWithEps(y, mean, rstd, x, gamma, beta kernel.Buffer, rows, cols int, eps float32) {
	o.queue.add(o.op(layerNorm, 3*x.Len).buffers(y, mean, rstd, x, gamma, beta).ints(rows, cols).floats(eps))
}

// LayerNormBackward queues two commands: the second may overwrite dy, which the first reads.
func (o ops) LayerNormBackward(dx, dgamma, dbeta, dy, x, mean, rstd, gamma kernel.Buffer, rows, cols int) {
	for _, op := range []int{normColumns, normBackward} {
		o.queue.add(o.op(op, 3*x.Len).buffers(dx, dgamma, dbeta, dy, x, mean, rstd, gamma).ints(rows, cols))
	}
}

func (o ops) RMSNorm(y, rstd, x, gamma kernel.Buffer, rows, cols int, eps float32) {
	o.queue.add(o.op(rmsNorm, 2*x.Len).buffers(y, rstd, x, gamma).ints(rows, cols).floats(eps))
}

func (o ops) RMSNormBackward(dx, dgamma, dy, x, rstd, gamma kernel.Buffer, rows, cols int) {
	o.LayerNormBackward(dx, dgamma, kernel.Buffer{}, dy, x, kernel.Buffer{}, rstd, gamma, rows, cols)
}

func (o ops) RoPE(x, table kernel.Buffer, rows, heads, d, period int, inverse bool) {
	o.queue.add(o.op(rope, x.Len).buffers(x, table).ints(rows, heads, d, period).bool(inverse))
}

func (o ops) Attention(y, stats, qkv kernel.Buffer, s kernel.AttentionShape) {
	o.queue.add(o.op(attention, y.Len*s.T/2).buffers(y, stats, qkv).ints(s.B, s.T, s.H, s.D).bool(s.Causal))
}

func (o ops) AttentionBackward(dqkv, dy, y, qkv, stats kernel.Buffer, s kernel.AttentionShape) {
	o.queue.add(o.op(attentionBackward, y.Len*s.T).buffers(dqkv, dy, y, qkv, stats).
		ints(s.B, s.T, s.H, s.D).bool(s.Causal))
}

func (o ops) GroupedAttention(y, stats, q, k, v kernel.Buffer, s kernel.GroupedShape) {
	o.queue.add(o.op(groupedAttention, y.Len*(s.Past+s.T/2)).buffers(y, stats, q, k, v).
		ints(s.B, s.T, s.Past, s.H, s.KV, s.D).bool(s.Causal).ints(s.Window))
}

func (o ops) GroupedAttentionBackward(dq, dk, dv, dy, y, q, k, v, stats kernel.Buffer, s kernel.GroupedShape) {
	o.queue.add(o.op(groupedAttentionBackward, y.Len*s.T).buffers(dq, dk, dv, dy, y, q, k, v, stats).
		ints(s.B, s.T, s.Past, s.H, s.KV, s.D).bool(s.Causal).ints(s.Window))
}

func (o ops) Embedding(y, table, ids kernel.Buffer, rows, cols int) {
	o.queue.add(o.op(embedding, y.Len/2).buffers(y, table, ids).ints(rows, cols))
}

func (o ops) EmbeddingBackward(dtable, dy, ids kernel.Buffer, rows, cols int) {
	o.queue.add(o.op(embeddingBackward, dtable.Len+dy.Len).buffers(dtable, dy, ids).ints(rows, cols))
}

func (o ops) MeanRows(y, x kernel.Buffer, groups, n, cols int) {
	o.queue.add(o.op(meanRows, x.Len).buffers(y, x).ints(groups, n, cols))
}

func (o ops) MeanRowsBackward(dx, dy kernel.Buffer, groups, n, cols int) {
	o.queue.add(o.op(meanRowsBackward, dx.Len).buffers(dx, dy).ints(groups, n, cols))
}

func (o ops) CrossEntropy(loss, dlogits, logits, labels kernel.Buffer, rows, cols int) {
	o.queue.add(o.op(crossEntropy, 6*logits.Len).buffers(loss, dlogits, logits, labels).ints(rows, cols))
}

func (o ops) Argmax(idx, x kernel.Buffer, rows, cols int) {
	o.queue.add(o.op(argmax, x.Len).buffers(idx, x).ints(rows, cols))
}

// The results of these three are one element each, which one worker computes.

func (o ops) Sum(dst, x kernel.Buffer)        { o.queue.add(o.op(sum, 0).buffers(dst, x)) }
func (o ops) MaxAbs(dst, x kernel.Buffer)     { o.queue.add(o.op(maxAbs, 0).buffers(dst, x)) }
func (o ops) SumSquares(dst, x kernel.Buffer) { o.queue.add(o.op(sumSquares, 0).buffers(dst, x)) }

// shiftMost bounds shifts. Larger ones would give the same result.
const shiftMost = 1000

func (o ops) Quantize(acc, g kernel.Buffer, shift int) {
	o.queue.add(o.op(quantize, 2*g.Len).buffers(acc, g).ints(min(max(shift, -shiftMost), shiftMost)))
}

func (o ops) QuantizeStochastic(acc, g kernel.Buffer, shift int, key uint64) {
	o.queue.add(o.op(quantizeStochastic, 6*g.Len).buffers(acc, g).ints(min(max(shift, -shiftMost), shiftMost)).
		with(uint32(key), uint32(key>>32)))
}

func (o ops) AddI32(acc, x kernel.Buffer) { o.queue.add(o.op(addI32, x.Len).buffers(acc, x)) }

func (o ops) AdamW(p, m, v, q kernel.Buffer, h kernel.AdamW) {
	o.queue.add(o.op(adamW, 8*p.Len).buffers(p, m, v, q).bool(q.Mem.DType() == kernel.F32).
		floats(h.Scale, h.LR, h.Decay, h.Beta1, h.Beta2, h.Eps, h.C1, h.C2))
}

func (o ops) ToBF16(dst, src kernel.Buffer)   { o.queue.add(o.op(toBF16, dst.Len).buffers(dst, src)) }
func (o ops) FromBF16(dst, src kernel.Buffer) { o.queue.add(o.op(fromBF16, dst.Len).buffers(dst, src)) }

func (o ops) Dequantize(dst, codes, levels, scales kernel.Buffer) {
	o.queue.add(o.op(dequantize, 2*dst.Len).buffers(dst, codes, levels, scales))
}
