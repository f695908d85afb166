package nn

import (
	"shoal/kernel"
	"shoal/model"
)

// Head is the end of a language model: logits = h w^T, then cross-entropy against Ctx.Labels. h is (rows, Dim), after
// the final norm, and w is (Vocab, Dim).
//
// The logits of a whole microbatch can be larger than the model, so Head computes them one slice of rows at a time. The
// slices don't change the result: each slice continues the previous slice's chains of multiply-adds in dw.
type Head struct{ Vocab, Dim int }

// A slice holds sliceLogits logits or sliceRows rows, whichever is larger. Each slice reads all of w, so slices with
// only a few rows would be slow.
const (
	sliceLogits = 4 << 20
	sliceRows   = 384
)

// Logits writes y (rows, Vocab).
func (l Head) Logits(c *model.Ctx, y, w, h kernel.Buffer) {
	c.MatMul(kernel.NT, y, h, w, h.Len/l.Dim, l.Vocab, l.Dim, false)
}

// Losses returns one loss per row, from c.Out, and records the predictions.
func (l Head) Losses(c *model.Ctx, w, h kernel.Buffer) kernel.Buffer {
	rows := labeledRows(c)
	losses, predictions := c.Out(c.Labels.Len), c.NewPredictions(c.Labels.Len)
	labels, loss, best := rows.gather(c.Labels, 1), rows.room(losses, 1), rows.room(predictions, 1)
	l.eachSlice(c, w, rows.gather(h, l.Dim), l.mostRows(), func(logits kernel.Buffer, at, n int) {
		c.Argmax(best.Slice(at, n), logits, n, l.Vocab)
		c.CrossEntropy(loss.Slice(at, n), kernel.Buffer{}, logits, labels.Slice(at, n), n, l.Vocab)
	})
	rows.scatter(losses, loss, 1)
	rows.scatter(predictions, best, 1)
	return losses
}

// Gradients writes dw, which may be a model.Sink. It returns one loss per row and the gradient with respect to h,
// both from c.Out.
func (l Head) Gradients(c *model.Ctx, dw, w, h kernel.Buffer) (losses, dh kernel.Buffer) {
	rows := labeledRows(c)
	losses, dh = c.Out(c.Labels.Len), c.Out(h.Len)
	labels, loss := rows.gather(c.Labels, 1), rows.room(losses, 1)
	x, dx := rows.gather(h, l.Dim), rows.room(dh, l.Dim)
	most := l.mostRows()
	if _, sliced := dw.Mem.(model.Sink); sliced { // each of its slices needs all rows
		most = rows.n
	} else if rows.n == 0 {
		c.Zero(dw)
	}
	l.eachSlice(c, w, x, most, func(logits kernel.Buffer, at, n int) {
		c.CrossEntropy(loss.Slice(at, n), logits, logits, labels.Slice(at, n), n, l.Vocab)
		c.MatMul(kernel.TN, dw, logits, x.Slice(at*l.Dim, n*l.Dim), l.Vocab, l.Dim, n, at > 0)
		c.MatMul(kernel.NN, dx.Slice(at*l.Dim, n*l.Dim), logits, w, n, l.Dim, l.Vocab, false)
	})
	rows.scatter(losses, loss, 1)
	rows.scatter(dh, dx, l.Dim)
	return losses, dh
}

func (l Head) mostRows() int { return max(sliceRows, sliceLogits/l.Vocab) }

// eachSlice cuts h into nearly equal slices, and calls f with each slice's logits: n <= most rows, starting at `at`.
func (l Head) eachSlice(c *model.Ctx, w, h kernel.Buffer, most int, f func(logits kernel.Buffer, at, n int)) {
	rows := h.Len / l.Dim
	if rows == 0 {
		return
	}
	height := ceilDiv(rows, ceilDiv(rows, most))
	room := c.Temp(height * l.Vocab)
	for at := 0; at < rows; at += height {
		n := min(height, rows-at)
		logits := room.Slice(0, n*l.Vocab)
		l.Logits(c, logits, w, h.Slice(at*l.Dim, n*l.Dim))
		f(logits, at, n)
	}
}

func ceilDiv(a, b int) int { return (a + b - 1) / b }

// selection moves the n rows of Ctx.Labeled between a whole matrix and one that has only those rows. If all rows are
// selected, the two are the same buffer and nothing is copied.
type selection struct {
	c *model.Ctx
	n int
}

func labeledRows(c *model.Ctx) selection {
	if c.Labeled == nil {
		return selection{c, c.Labels.Len}
	}
	n := 0
	for _, r := range c.Labeled {
		n += r.N
	}
	return selection{c, n}
}

// room returns a buffer for the selected rows of whole.
func (s selection) room(whole kernel.Buffer, cols int) kernel.Buffer {
	if s.n == s.c.Labels.Len || whole.None() { // none after a failed allocation, which the device reports
		return whole
	}
	return s.c.TempOf(whole.Mem.DType(), s.n*cols)
}

// gather returns the selected rows of whole.
func (s selection) gather(whole kernel.Buffer, cols int) kernel.Buffer {
	part, at := s.room(whole, cols), 0
	if part == whole {
		return part
	}
	for _, r := range s.c.Labeled {
		s.c.Copy(part.Slice(at*cols, r.N*cols), whole.Slice(r.First*cols, r.N*cols))
		at += r.N
	}
	return part
}

// scatter copies part to the selected rows of whole, and sets the other rows to zero.
func (s selection) scatter(whole, part kernel.Buffer, cols int) {
	if part == whole {
		return
	}
	s.c.Zero(whole)
	at := 0
	for _, r := range s.c.Labeled {
		s.c.Copy(whole.Slice(r.First*cols, r.N*cols), part.Slice(at*cols, r.N*cols))
		at += r.N
	}
}
