package kernel

import (
	"fmt"
	"math"
)

// The methods of Checked: one contract per op, in the order of Ops. Calls with nothing to compute end here.

func (c *Checked) MatMul(t Trans, y, a, b Buffer, m, n, k int, accumulate bool) {
	d := dims{"trans m n k", [6]int{int(t), m, n, k}}
	if t > TN {
		c.refuse("MatMul", d, "trans is none of NN, NT, TN")
		return
	}
	right := in("b", b, area(k, n))
	compact, ok := c.Raw.(CompactOps)
	if ok && t != TN && right.n >= 0 {
		if right.t = typeOf(b); right.t == I32 {
			right.n = CodedLen(right.n)
		}
	}
	switch {
	case !c.ok("MatMul", d, out("c", y, area(m, n)), in("a", a, area(m, k)), right) || y.Len == 0:
	case right.t == F32:
		c.Raw.MatMul(t, y, a, b, m, n, k, accumulate)
	default:
		compact.MatMulCompact(t, y, a, b, m, n, k, accumulate)
	}
}

func (c *Checked) AddRows(y, x, table Buffer, rows, cols, period int) {
	d := dims{"rows cols period", [6]int{rows, cols, period}}
	if period < 1 {
		c.refuse("AddRows", d, "period must be at least 1")
		return
	}
	n := area(rows, cols)
	if c.ok("AddRows", d, out("y", y, n), inPlace("x", x, n), in("table", table, area(period, cols))) && n > 0 {
		c.Raw.AddRows(y, x, table, rows, cols, period)
	}
}

func (c *Checked) SumRows(dtable, dy Buffer, rows, cols, period int) {
	d := dims{"rows cols period", [6]int{rows, cols, period}}
	if period < 1 {
		c.refuse("SumRows", d, "period must be at least 1")
		return
	}
	if c.ok("SumRows", d, out("dtable", dtable, area(period, cols)), in("dy", dy, area(rows, cols))) && dtable.Len > 0 {
		c.Raw.SumRows(dtable, dy, rows, cols, period)
	}
}

func (c *Checked) Add(y, a, b Buffer) {
	if c.ok("Add", lengths(y.Len), out("y", y, y.Len), inPlace("a", a, y.Len), inPlace("b", b, y.Len)) {
		c.Raw.Add(y, a, b)
	}
}

func (c *Checked) Mul(y, a, b Buffer) {
	if c.ok("Mul", lengths(y.Len), out("y", y, y.Len), inPlace("a", a, y.Len), inPlace("b", b, y.Len)) {
		c.Raw.Mul(y, a, b)
	}
}

func (c *Checked) Scale(y, x Buffer, by float32) {
	if c.ok("Scale", lengths(y.Len), out("y", y, y.Len), inPlace("x", x, y.Len)) {
		c.Raw.Scale(y, x, by)
	}
}

func (c *Checked) Zero(y Buffer) {
	if c.ok("Zero", lengths(y.Len), out("y", y, y.Len).typed(typeOf(y))) {
		c.Raw.Zero(y)
	}
}

func (c *Checked) Copy(dst, src Buffer) {
	t := typeOf(dst)
	if c.ok("Copy", lengths(dst.Len), out("dst", dst, dst.Len).typed(t), in("src", src, dst.Len).typed(t)) {
		c.Raw.Copy(dst, src)
	}
}

func typeOf(b Buffer) DType {
	if b.Mem == nil {
		return F32
	}
	return b.Mem.DType()
}

func (c *Checked) GELU(y, x Buffer) {
	if c.ok("GELU", lengths(y.Len), out("y", y, y.Len), inPlace("x", x, y.Len)) {
		c.Raw.GELU(y, x)
	}
}

func (c *Checked) GELUBackward(dx, x, dy Buffer) {
	if c.ok("GELUBackward", lengths(dx.Len), out("dx", dx, dx.Len), in("x", x, dx.Len), inPlace("dy", dy, dx.Len)) {
		c.Raw.GELUBackward(dx, x, dy)
	}
}

func (c *Checked) GELUErf(y, x Buffer) {
	if c.ok("GELUErf", lengths(y.Len), out("y", y, y.Len), inPlace("x", x, y.Len)) {
		c.Raw.GELUErf(y, x)
	}
}

func (c *Checked) GELUErfBackward(dx, x, dy Buffer) {
	n := dx.Len
	if c.ok("GELUErfBackward", lengths(n), out("dx", dx, n), in("x", x, n), inPlace("dy", dy, n)) {
		c.Raw.GELUErfBackward(dx, x, dy)
	}
}

func (c *Checked) SwiGLU(y, gate, up Buffer) {
	if c.ok("SwiGLU", lengths(y.Len), out("y", y, y.Len), inPlace("gate", gate, y.Len), inPlace("up", up, y.Len)) {
		c.Raw.SwiGLU(y, gate, up)
	}
}

func (c *Checked) SwiGLUBackward(dgate, dup, gate, up, dy Buffer) {
	n := dgate.Len
	if c.ok("SwiGLUBackward", lengths(n), out("dgate", dgate, n), out("dup", dup, n), in("gate", gate, n),
		in("up", up, n), inPlace("dy", dy, n)) {
		c.Raw.SwiGLUBackward(dgate, dup, gate, up, dy)
	}
}

func (c *Checked) ReLU(y, x Buffer) {
	if c.ok("ReLU", lengths(y.Len), out("y", y, y.Len), inPlace("x", x, y.Len)) {
		c.Raw.ReLU(y, x)
	}
}

func (c *Checked) ReLUBackward(dx, x, dy Buffer) {
	if c.ok("ReLUBackward", lengths(dx.Len), out("dx", dx, dx.Len), in("x", x, dx.Len), inPlace("dy", dy, dx.Len)) {
		c.Raw.ReLUBackward(dx, x, dy)
	}
}

func (c *Checked) LayerNorm(y, mean, rstd, x, gamma, beta Buffer, rows, cols int) {
	n := area(rows, cols)
	if c.ok("LayerNorm", rowsCols(rows, cols), out("y", y, n), out("mean", mean, rows), out("rstd", rstd, rows),
		in("x", x, n), in("gamma", gamma, cols), in("beta", beta, cols)) {
		c.Raw.LayerNorm(y, mean, rstd, x, gamma, beta, rows, cols)
	}
}

// validEps reports whether a norm can work with eps.
func (c *Checked) validEps(op string, d dims, eps float32) bool {
	if eps >= 0 && eps <= math.MaxFloat32 {
		return true
	}
	c.refuse(op, d, fmt.Sprintf("eps is %v, but must be finite and not negative", eps))
	return false
}

func (c *Checked) LayerNormWithEps(y, mean, rstd, x, gamma, beta Buffer, rows, cols int, eps float32) {
	const op = "LayerNormWithEps"
	d, n := rowsCols(rows, cols), area(rows, cols)
	if c.validEps(op, d, eps) && c.ok(op, d, out("y", y, n), out("mean", mean, rows), out("rstd", rstd, rows),
		in("x", x, n), in("gamma", gamma, cols), in("beta", beta, cols)) {
		c.Raw.LayerNormWithEps(y, mean, rstd, x, gamma, beta, rows, cols, eps)
	}
}

func (c *Checked) LayerNormBackward(dx, dgamma, dbeta, dy, x, mean, rstd, gamma Buffer, rows, cols int) {
	n := area(rows, cols)
	if c.ok("LayerNormBackward", rowsCols(rows, cols), out("dx", dx, n), out("dgamma", dgamma, cols),
		out("dbeta", dbeta, cols), inPlace("dy", dy, n), in("x", x, n), in("mean", mean, rows),
		in("rstd", rstd, rows), in("gamma", gamma, cols)) {
		c.Raw.LayerNormBackward(dx, dgamma, dbeta, dy, x, mean, rstd, gamma, rows, cols)
	}
}

func (c *Checked) RMSNorm(y, rstd, x, gamma Buffer, rows, cols int, eps float32) {
	d, n := rowsCols(rows, cols), area(rows, cols)
	if c.validEps("RMSNorm", d, eps) &&
		c.ok("RMSNorm", d, out("y", y, n), out("rstd", rstd, rows), in("x", x, n), in("gamma", gamma, cols)) {
		c.Raw.RMSNorm(y, rstd, x, gamma, rows, cols, eps)
	}
}

func (c *Checked) RMSNormBackward(dx, dgamma, dy, x, rstd, gamma Buffer, rows, cols int) {
	n := area(rows, cols)
	if c.ok("RMSNormBackward", rowsCols(rows, cols), out("dx", dx, n), out("dgamma", dgamma, cols),
		inPlace("dy", dy, n), in("x", x, n), in("rstd", rstd, rows), in("gamma", gamma, cols)) {
		c.Raw.RMSNormBackward(dx, dgamma, dy, x, rstd, gamma, rows, cols)
	}
}

func (c *Checked) RoPE(x, table Buffer, rows, heads, d, period int, inverse bool) {
	sizes := dims{"rows heads d period", [6]int{rows, heads, d, period}}
	switch {
	case period < 1:
		c.refuse("RoPE", sizes, "period must be at least 1")
	case d%2 != 0:
		c.refuse("RoPE", sizes, "d must be even")
	case c.ok("RoPE", sizes, out("x", x, area(rows, heads, d)), in("table", table, area(period, d))) && x.Len > 0:
		c.Raw.RoPE(x, table, rows, heads, d, period, inverse)
	}
}

func (s AttentionShape) dims() dims { return dims{"B T H D", [6]int{s.B, s.T, s.H, s.D}} }

func (c *Checked) Attention(y, stats, qkv Buffer, s AttentionShape) {
	if s.D < 1 {
		c.refuse("Attention", s.dims(), "D must be at least 1")
		return
	}
	n := area(s.B, s.T, s.H, s.D)
	if c.ok("Attention", s.dims(), out("y", y, n), out("stats", stats, area(s.B, s.H, s.T, 2)),
		in("qkv", qkv, area(3, n))) && n > 0 {
		c.Raw.Attention(y, stats, qkv, s)
	}
}

func (c *Checked) AttentionBackward(dqkv, dy, y, qkv, stats Buffer, s AttentionShape) {
	if s.D < 1 {
		c.refuse("AttentionBackward", s.dims(), "D must be at least 1")
		return
	}
	n := area(s.B, s.T, s.H, s.D)
	if c.ok("AttentionBackward", s.dims(), out("dqkv", dqkv, area(3, n)), in("dy", dy, n), in("y", y, n),
		in("qkv", qkv, area(3, n)), in("stats", stats, area(s.B, s.H, s.T, 2))) && n > 0 {
		c.Raw.AttentionBackward(dqkv, dy, y, qkv, stats, s)
	}
}

func (s GroupedShape) dims() dims {
	return dims{"B T Past H KV D", [6]int{s.B, s.T, s.Past, s.H, s.KV, s.D}}
}

// validGroups reports whether grouped attention can work with s.
func (c *Checked) validGroups(op string, s GroupedShape) bool {
	switch {
	case s.D < 1 || s.H < 1 || s.KV < 1:
		c.refuse(op, s.dims(), "H, KV and D must be at least 1")
	case s.H%s.KV != 0:
		c.refuse(op, s.dims(), "KV must divide H")
	case s.Past < 0:
		c.refuse(op, s.dims(), "Past must not be negative")
	case s.Window < 0 || s.Window > 0 && !s.Causal:
		c.refuse(op, s.dims(), "Window must not be negative, and needs Causal")
	default:
		return true
	}
	return false
}

func (c *Checked) GroupedAttention(y, stats, q, k, v Buffer, s GroupedShape) {
	const op = "GroupedAttention"
	n, kv := area(s.B, s.T, s.H, s.D), area(s.B, s.Past+s.T, s.KV, s.D)
	if c.validGroups(op, s) && c.ok(op, s.dims(), out("y", y, n), out("stats", stats, area(s.B, s.H, s.T, 2)),
		in("q", q, n), in("k", k, kv), in("v", v, kv)) && n > 0 {
		c.Raw.GroupedAttention(y, stats, q, k, v, s)
	}
}

func (c *Checked) GroupedAttentionBackward(dq, dk, dv, dy, y, q, k, v, stats Buffer, s GroupedShape) {
	const op = "GroupedAttentionBackward"
	if s.Past != 0 {
		c.refuse(op, s.dims(), "Past must be 0")
		return
	}
	n, kv := area(s.B, s.T, s.H, s.D), area(s.B, s.T, s.KV, s.D)
	if c.validGroups(op, s) && c.ok(op, s.dims(), out("dq", dq, n), out("dk", dk, kv), out("dv", dv, kv),
		in("dy", dy, n), in("y", y, n), in("q", q, n), in("k", k, kv), in("v", v, kv),
		in("stats", stats, area(s.B, s.H, s.T, 2))) && n > 0 {
		c.Raw.GroupedAttentionBackward(dq, dk, dv, dy, y, q, k, v, stats, s)
	}
}

// wholeRows reports whether the length of table is a multiple of cols.
func (c *Checked) wholeRows(op string, table Buffer, rows, cols int) bool {
	if cols < 0 || (cols == 0 && table.Len != 0) || (cols > 0 && table.Len%cols != 0) {
		c.refuse(op, rowsCols(rows, cols), "the table's length is not a multiple of cols")
		return false
	}
	return true
}

func (c *Checked) Embedding(y, table, ids Buffer, rows, cols int) {
	if c.wholeRows("Embedding", table, rows, cols) && c.ok("Embedding", rowsCols(rows, cols),
		out("y", y, area(rows, cols)), in("table", table, table.Len), in("ids", ids, rows).typed(I32)) {
		c.Raw.Embedding(y, table, ids, rows, cols)
	}
}

func (c *Checked) EmbeddingBackward(dtable, dy, ids Buffer, rows, cols int) {
	if c.wholeRows("EmbeddingBackward", dtable, rows, cols) && c.ok("EmbeddingBackward", rowsCols(rows, cols),
		out("dtable", dtable, dtable.Len), in("dy", dy, area(rows, cols)), in("ids", ids, rows).typed(I32)) {
		c.Raw.EmbeddingBackward(dtable, dy, ids, rows, cols)
	}
}

func (c *Checked) MeanRows(y, x Buffer, groups, n, cols int) {
	d := dims{"groups n cols", [6]int{groups, n, cols}}
	if n < 1 {
		c.refuse("MeanRows", d, "n must be at least 1")
		return
	}
	if c.ok("MeanRows", d, out("y", y, area(groups, cols)), in("x", x, area(groups, n, cols))) && y.Len > 0 {
		c.Raw.MeanRows(y, x, groups, n, cols)
	}
}

func (c *Checked) MeanRowsBackward(dx, dy Buffer, groups, n, cols int) {
	d := dims{"groups n cols", [6]int{groups, n, cols}}
	if n < 1 {
		c.refuse("MeanRowsBackward", d, "n must be at least 1")
		return
	}
	if c.ok("MeanRowsBackward", d, out("dx", dx, area(groups, n, cols)), in("dy", dy, area(groups, cols))) && dy.Len > 0 {
		c.Raw.MeanRowsBackward(dx, dy, groups, n, cols)
	}
}

func (c *Checked) CrossEntropy(loss, dlogits, logits, labels Buffer, rows, cols int) {
	n := area(rows, cols)
	grad := out("dlogits", dlogits, n)
	if dlogits.None() {
		grad.how = absent
	}
	if c.ok("CrossEntropy", rowsCols(rows, cols), out("loss", loss, rows), grad, inPlace("logits", logits, n),
		in("labels", labels, rows).typed(I32)) {
		c.Raw.CrossEntropy(loss, dlogits, logits, labels, rows, cols)
	}
}

func (c *Checked) Argmax(idx, x Buffer, rows, cols int) {
	if c.ok("Argmax", rowsCols(rows, cols), out("idx", idx, rows).typed(I32), in("x", x, area(rows, cols))) {
		c.Raw.Argmax(idx, x, rows, cols)
	}
}

func (c *Checked) Sum(dst, x Buffer) {
	if c.ok("Sum", lengths(x.Len), out("dst", dst, 1), in("x", x, x.Len)) {
		c.Raw.Sum(dst, x)
	}
}

func (c *Checked) MaxAbs(dst, x Buffer) {
	if c.ok("MaxAbs", lengths(x.Len), out("dst", dst, 1), in("x", x, x.Len)) {
		c.Raw.MaxAbs(dst, x)
	}
}

func (c *Checked) Quantize(acc, g Buffer, shift int) {
	if c.ok("Quantize", lengths(acc.Len), out("acc", acc, acc.Len).typed(I32), in("g", g, acc.Len)) {
		c.Raw.Quantize(acc, g, shift)
	}
}

func (c *Checked) QuantizeStochastic(acc, g Buffer, shift int, key uint64) {
	if c.ok("QuantizeStochastic", lengths(acc.Len), out("acc", acc, acc.Len).typed(I32), in("g", g, acc.Len)) {
		c.Raw.QuantizeStochastic(acc, g, shift, key)
	}
}

func (c *Checked) AddI32(acc, x Buffer) {
	if c.ok("AddI32", lengths(acc.Len), out("acc", acc, acc.Len).typed(I32), inPlace("x", x, acc.Len).typed(I32)) {
		c.Raw.AddI32(acc, x)
	}
}

func (c *Checked) SumSquares(dst, x Buffer) {
	if c.ok("SumSquares", lengths(x.Len), out("dst", dst, 4).typed(I32), in("x", x, x.Len).typed(I32)) {
		c.Raw.SumSquares(dst, x)
	}
}

func (c *Checked) AdamW(p, m, v, q Buffer, h AdamW) {
	t := I32
	if q.Mem != nil && q.Mem.DType() == F32 {
		t = F32
	}
	if c.ok("AdamW", lengths(p.Len), out("p", p, p.Len), out("m", m, p.Len), out("v", v, p.Len),
		in("q", q, p.Len).typed(t)) {
		c.Raw.AdamW(p, m, v, q, h)
	}
}

func (c *Checked) ToBF16(dst, src Buffer) {
	if c.ok("ToBF16", lengths(dst.Len), out("dst", dst, dst.Len).typed(BF16), in("src", src, dst.Len)) {
		c.Raw.ToBF16(dst, src)
	}
}

func (c *Checked) FromBF16(dst, src Buffer) {
	if c.ok("FromBF16", lengths(dst.Len), out("dst", dst, dst.Len), in("src", src, dst.Len).typed(BF16)) {
		c.Raw.FromBF16(dst, src)
	}
}

func (c *Checked) Dequantize(dst, codes, levels, scales Buffer) {
	n := area(scales.Len, ScaleBlock)
	if c.ok("Dequantize", lengths(dst.Len), out("dst", dst, n), in("codes", codes, n/8).typed(I32),
		in("levels", levels, 16), in("scales", scales, scales.Len)) && n > 0 {
		c.Raw.Dequantize(dst, codes, levels, scales)
	}
}
