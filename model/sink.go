package model

import "shoal/kernel"

// TableLayer is a Layer with a parameter that has a row for each token. Its gradient can be many times as large as a
// block's, so the runner may take it in slices.
type TableLayer interface {
	Layer
	// Table returns the index in dp for which Backward accepts a Sink, or -1 if that would save no memory in a
	// microbatch of this many tokens.
	Table(tokens int) int
}

// Sink is the Memory of a gradient that never exists whole. A layer may only pass such a Buffer to one call of
// Ctx.EmbeddingBackward, or of Ctx.MatMul with TN and without accumulate. Without that call, the gradient is zero.
type Sink interface {
	kernel.Memory
	// Fill cuts the gradient, which has rows of cols elements, into slices. It calls f to write each of them.
	Fill(cols int, f func(rows kernel.Buffer, first int))
}

// EmbeddingBackward is the op. dtable may be a Sink.
func (c Ctx) EmbeddingBackward(dtable, dy, ids kernel.Buffer, rows, cols int) {
	sink, ok := dtable.Mem.(Sink)
	if !ok {
		c.Ops.EmbeddingBackward(dtable, dy, ids, rows, cols)
		return
	}
	shifted, offsets := c.dev.Alloc(kernel.Activations, kernel.I32, rows), make([]int32, rows)
	defer c.dev.Free(shifted)
	sink.Fill(cols, func(part kernel.Buffer, first int) {
		for i := range offsets {
			offsets[i] = int32(-first)
		}
		c.dev.Upload(shifted, kernel.Bytes(offsets))
		c.dev.AddI32(shifted, ids)
		c.dev.EmbeddingBackward(part, dy, shifted, rows, cols) // skips the ids of other slices
	})
}

// productInto computes a^T b for a (k, m) and b (k, n). Products have no strides, so a's columns are copied.
func (c Ctx) productInto(sink Sink, a, b kernel.Buffer, m, n, k int) {
	sink.Fill(n, func(part kernel.Buffer, first int) {
		width := part.Len / n
		columns := c.dev.Alloc(kernel.Activations, kernel.F32, k*width)
		defer c.dev.Free(columns)
		for r := range k {
			c.dev.Copy(columns.Slice(r*width, width), a.Slice(r*m+first, width))
		}
		c.dev.MatMul(kernel.TN, part, columns, b, width, n, k, false)
	})
}
