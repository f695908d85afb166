package device

import "shoal/kernel"

// Each op of a fallback passes its call on, with the buffers where they are now.

func (d fallback) MatMul(t kernel.Trans, c, a, b kernel.Buffer, m, n, k int, accumulate bool) {
	d.do(func(on kernel.Device) { on.MatMul(t, d.at(c), d.at(a), d.at(b), m, n, k, accumulate) })
}

func (d fallback) AddRows(y, x, table kernel.Buffer, rows, cols, period int) {
	d.do(func(on kernel.Device) { on.AddRows(d.at(y), d.at(x), d.at(table), rows, cols, period) })
}

func (d fallback) SumRows(dtable, dy kernel.Buffer, rows, cols, period int) {
	d.do(func(on kernel.Device) { on.SumRows(d.at(dtable), d.at(dy), rows, cols, period) })
}

func (d fallback) Add(y, a, b kernel.Buffer) {
	d.do(func(on kernel.Device) { on.Add(d.at(y), d.at(a), d.at(b)) })
}

func (d fallback) Mul(y, a, b kernel.Buffer) {
	d.do(func(on kernel.Device) { on.Mul(d.at(y), d.at(a), d.at(b)) })
}

func (d fallback) Scale(y, x kernel.Buffer, by float32) {
	d.do(func(on kernel.Device) { on.Scale(d.at(y), d.at(x), by) })
}

func (d fallback) Zero(y kernel.Buffer) {
	d.do(func(on kernel.Device) { on.Zero(d.at(y)) })
}

func (d fallback) Copy(dst, src kernel.Buffer) {
	d.do(func(on kernel.Device) { on.Copy(d.at(dst), d.at(src)) })
}

func (d fallback) GELU(y, x kernel.Buffer) {
	d.do(func(on kernel.Device) { on.GELU(d.at(y), d.at(x)) })
}

func (d fallback) GELUBackward(dx, x, dy kernel.Buffer) {
	d.do(func(on kernel.Device) { on.GELUBackward(d.at(dx), d.at(x), d.at(dy)) })
}

func (d fallback) GELUErf(y, x kernel.Buffer) {
	d.do(func(on kernel.Device) { on.GELUErf(d.at(y), d.at(x)) })
}

func (d fallback) GELUErfBackward(dx, x, dy kernel.Buffer) {
	d.do(func(on kernel.Device) { on.GELUErfBackward(d.at(dx), d.at(x), d.at(dy)) })
}

func (d fallback) SwiGLU(y, gate, up kernel.Buffer) {
	d.do(func(on kernel.Device) { on.SwiGLU(d.at(y), d.at(gate), d.at(up)) })
}

func (d fallback) SwiGLUBackward(dgate, dup, gate, up, dy kernel.Buffer) {
	d.do(func(on kernel.Device) { on.SwiGLUBackward(d.at(dgate), d.at(dup), d.at(gate), d.at(up), d.at(dy)) })
}

func (d fallback) ReLU(y, x kernel.Buffer) {
	d.do(func(on kernel.Device) { on.ReLU(d.at(y), d.at(x)) })
}

func (d fallback) ReLUBackward(dx, x, dy kernel.Buffer) {
	d.do(func(on kernel.Device) { on.ReLUBackward(d.at(dx), d.at(x), d.at(dy)) })
}

func (d fallback) LayerNorm(y, mean, rstd, x, gamma, beta kernel.Buffer, rows, cols int) {
	d.do(func(on kernel.Device) {
		on.LayerNorm(d.at(y), d.at(mean), d.at(rstd), d.at(x), d.at(gamma), d.at(beta), rows, cols)
	})
}

func (d fallback) LayerNormWithEps(y, mean, rstd, x, gamma, beta kernel.Buffer, rows, cols int, eps float32) {
	d.do(func(on kernel.Device) {
		on.LayerNormWithEps(d.at(y), d.at(mean), d.at(rstd), d.at(x), d.at(gamma), d.at(beta), rows, cols, eps)
	})
}

func (d fallback) LayerNormBackward(dx, dgamma, dbeta, dy, x, mean, rstd, gamma kernel.Buffer, rows, cols int) {
	d.do(func(on kernel.Device) {
		on.LayerNormBackward(d.at(dx), d.at(dgamma), d.at(dbeta), d.at(dy), d.at(x), d.at(mean), d.at(rstd),
			d.at(gamma), rows, cols)
	})
}

func (d fallback) RMSNorm(y, rstd, x, gamma kernel.Buffer, rows, cols int, eps float32) {
	d.do(func(on kernel.Device) { on.RMSNorm(d.at(y), d.at(rstd), d.at(x), d.at(gamma), rows, cols, eps) })
}

func (d fallback) RMSNormBackward(dx, dgamma, dy, x, rstd, gamma kernel.Buffer, rows, cols int) {
	d.do(func(on kernel.Device) {
		on.RMSNormBackward(d.at(dx), d.at(dgamma), d.at(dy), d.at(x), d.at(rstd), d.at(gamma), rows, cols)
	})
}

func (d fallback) RoPE(x, table kernel.Buffer, rows, heads, width, period int, inverse bool) {
	d.do(func(on kernel.Device) { on.RoPE(d.at(x), d.at(table), rows, heads, width, period, inverse) })
}

func (d fallback) Attention(y, stats, qkv kernel.Buffer, s kernel.AttentionShape) {
	d.do(func(on kernel.Device) { on.Attention(d.at(y), d.at(stats), d.at(qkv), s) })
}

func (d fallback) AttentionBackward(dqkv, dy, y, qkv, stats kernel.Buffer, s kernel.AttentionShape) {
	d.do(func(on kernel.Device) { on.AttentionBackward(d.at(dqkv), d.at(dy), d.at(y), d.at(qkv), d.at(stats), s) })
}

func (d fallback) GroupedAttention(y, stats, q, k, v kernel.Buffer, s kernel.GroupedShape) {
	d.do(func(on kernel.Device) { on.GroupedAttention(d.at(y), d.at(stats), d.at(q), d.at(k), d.at(v), s) })
}

func (d fallback) GroupedAttentionBackward(dq, dk, dv, dy, y, q, k, v, stats kernel.Buffer, s kernel.GroupedShape) {
	d.do(func(on kernel.Device) {
		on.GroupedAttentionBackward(d.at(dq), d.at(dk), d.at(dv), d.at(dy), d.at(y), d.at(q), d.at(k), d.at(v),
			d.at(stats), s)
	})
}

func (d fallback) Embedding(y, table, ids kernel.Buffer, rows, cols int) {
	d.do(func(on kernel.Device) { on.Embedding(d.at(y), d.at(table), d.at(ids), rows, cols) })
}

func (d fallback) EmbeddingBackward(dtable, dy, ids kernel.Buffer, rows, cols int) {
	d.do(func(on kernel.Device) { on.EmbeddingBackward(d.at(dtable), d.at(dy), d.at(ids), rows, cols) })
}

func (d fallback) MeanRows(y, x kernel.Buffer, groups, n, cols int) {
	d.do(func(on kernel.Device) { on.MeanRows(d.at(y), d.at(x), groups, n, cols) })
}

func (d fallback) MeanRowsBackward(dx, dy kernel.Buffer, groups, n, cols int) {
	d.do(func(on kernel.Device) { on.MeanRowsBackward(d.at(dx), d.at(dy), groups, n, cols) })
}

func (d fallback) CrossEntropy(loss, dlogits, logits, labels kernel.Buffer, rows, cols int) {
	d.do(func(on kernel.Device) {
		on.CrossEntropy(d.at(loss), d.at(dlogits), d.at(logits), d.at(labels), rows, cols)
	})
}

func (d fallback) Argmax(idx, x kernel.Buffer, rows, cols int) {
	d.do(func(on kernel.Device) { on.Argmax(d.at(idx), d.at(x), rows, cols) })
}

func (d fallback) Sum(dst, x kernel.Buffer) {
	d.do(func(on kernel.Device) { on.Sum(d.at(dst), d.at(x)) })
}

func (d fallback) MaxAbs(dst, x kernel.Buffer) {
	d.do(func(on kernel.Device) { on.MaxAbs(d.at(dst), d.at(x)) })
}

func (d fallback) Quantize(acc, g kernel.Buffer, shift int) {
	d.do(func(on kernel.Device) { on.Quantize(d.at(acc), d.at(g), shift) })
}

func (d fallback) QuantizeStochastic(acc, g kernel.Buffer, shift int, key uint64) {
	d.do(func(on kernel.Device) { on.QuantizeStochastic(d.at(acc), d.at(g), shift, key) })
}

func (d fallback) AddI32(acc, x kernel.Buffer) {
	d.do(func(on kernel.Device) { on.AddI32(d.at(acc), d.at(x)) })
}

func (d fallback) SumSquares(dst, x kernel.Buffer) {
	d.do(func(on kernel.Device) { on.SumSquares(d.at(dst), d.at(x)) })
}

func (d fallback) AdamW(p, m, v, q kernel.Buffer, h kernel.AdamW) {
	d.do(func(on kernel.Device) { on.AdamW(d.at(p), d.at(m), d.at(v), d.at(q), h) })
}

func (d fallback) ToBF16(dst, src kernel.Buffer) {
	d.do(func(on kernel.Device) { on.ToBF16(d.at(dst), d.at(src)) })
}

func (d fallback) FromBF16(dst, src kernel.Buffer) {
	d.do(func(on kernel.Device) { on.FromBF16(d.at(dst), d.at(src)) })
}

func (d fallback) Dequantize(dst, codes, levels, scales kernel.Buffer) {
	d.do(func(on kernel.Device) { on.Dequantize(d.at(dst), d.at(codes), d.at(levels), d.at(scales)) })
}
