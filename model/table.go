package model

import (
	"fmt"

	"shoal/kernel"
)

// Table is the Memory of a base tensor that has a row for each token, and is too large to be put on a device whole. A
// layer may only pass such a Buffer to Ctx.Embedding, and as b to Ctx.MatMul with NN or NT.
type Table interface {
	kernel.Memory
	// Embedding and MatMul are those ops on dev, with the table as their operand. They may be called concurrently.
	Embedding(dev kernel.Device, y, ids kernel.Buffer, rows, cols int)
	MatMul(dev kernel.Device, t kernel.Trans, c, a kernel.Buffer, m int, accumulate bool)
	// Err returns the first error in reading the table. After one, the ops' results are undefined.
	Err() error
}

// MatMul is the op. b may be a Table, and y a Sink.
func (c Ctx) MatMul(t kernel.Trans, y, a, b kernel.Buffer, m, n, k int, accumulate bool) {
	if table, ok := b.Mem.(Table); ok {
		table.MatMul(c.dev, t, y, a, m, accumulate)
		return
	}
	if sink, ok := y.Mem.(Sink); ok {
		c.productInto(sink, a, b, m, n, k)
		return
	}
	c.Ops.MatMul(t, y, a, b, m, n, k, accumulate)
}

// Embedding is the op. table may be a Table.
func (c Ctx) Embedding(y, table, ids kernel.Buffer, rows, cols int) {
	if t, ok := table.Mem.(Table); ok {
		t.Embedding(c.dev, y, ids, rows, cols)
		return
	}
	c.Ops.Embedding(y, table, ids, rows, cols)
}

// WithBase opens a stage's base tensors, calls f with p followed by them, and frees them.
func WithBase(dev kernel.Device, st Stage, open func(BaseTensor) (kernel.Buffer, error), p []kernel.Buffer,
	f func(p []kernel.Buffer)) (err error) {
	for _, t := range st.Base {
		b, failure := open(t)
		if failure != nil {
			return fmt.Errorf("read %s of the base: %w", t.Name, failure)
		}
		if table, ok := b.Mem.(Table); ok {
			defer func() {
				if err == nil && table.Err() != nil {
					err = fmt.Errorf("read %s of the base: %w", t.Name, table.Err())
				}
			}()
		} else {
			defer dev.Free(b)
		}
		if b.None() || b.Mem.DType() != kernel.I32 { // codes keep their padding
			b = b.Slice(0, t.Len())
		}
		p = append(p, b)
	}
	f(p)
	return nil
}
