package base

import (
	"cmp"
	"sync"

	"shoal/kernel"
)

// A product goes through a table in slices of about this many elements. A GPU's are larger, because each slice costs
// it a launch for each row of the result. They are variables for tests.
var sliceElements, gpuSliceElements = 8 << 20, 64 << 20

// sliceRows returns the number of a table's rows in a slice.
func (l *Loader) sliceRows(t *tensor) int {
	n := sliceElements
	if l.gpu {
		n = gpuSliceElements
	}
	return min(t.Shape[0], max(1, n/t.Shape[1]/kernel.ScaleBlock)*kernel.ScaleBlock)
}

// table is an open embedding or head. It implements model.Table.
type table struct {
	l *Loader
	t *tensor

	mu  sync.Mutex
	err error
}

func (m *table) DType() kernel.DType { return kernel.F32 }
func (m *table) Len() int            { return m.t.Len() }

func (m *table) Err() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.err
}

// failed records err, and reports whether anything has failed.
func (m *table) failed(err error) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.err = cmp.Or(m.err, err)
	return m.err != nil
}

func (m *table) Embedding(dev kernel.Device, y, ids kernel.Buffer, rows, cols int) {
	tokens, width := make([]int32, rows), cols*m.t.dtype.Size()
	if dev.Download(kernel.Bytes(tokens), ids) != nil { // Sync reports it
		return
	}
	found := make([]byte, rows*width)
	for i, id := range tokens {
		known := id >= 0 && int(id) < m.t.Shape[0]
		if known && m.failed(m.l.store.read(m.t, found[i*width:][:width], int64(id)*int64(width))) {
			return
		}
	}
	if m.t.dtype == kernel.F32 {
		dev.Upload(y, found)
		return
	}
	half := dev.Alloc(kernel.Activations, kernel.BF16, rows*cols)
	dev.Upload(half, found)
	dev.FromBF16(y, half)
	dev.Free(half)
}

// MatMul computes the scores of all tokens (NT), or sums over them (NN). Each slice continues the chains of
// multiply-adds of the one before, so the slices don't change a bit.
func (m *table) MatMul(dev kernel.Device, t kernel.Trans, c, a kernel.Buffer, rows int, accumulate bool) {
	vocab, dim := m.t.Shape[0], m.t.Shape[1]
	if m.t.kept != nil && !m.l.gpu {
		if w := dev.Share(m.t.dtype, m.t.kept); !w.None() {
			defer dev.Free(w)
			multiply(dev, t, c, a, w, rows, vocab, dim, accumulate)
			return
		}
	}
	height, open := m.l.sliceRows(m.t), m.l.expand
	if !m.l.gpu {
		open = func(dev kernel.Device, t *tensor, at, n int64) (kernel.Buffer, error) {
			return m.l.lend(dev, t, t.dtype, at, n)
		}
	}
	room := dev.Alloc(kernel.Activations, kernel.F32, rows*height)
	defer dev.Free(room)
	for at, width := 0, int64(dim*m.t.dtype.Size()); at < vocab; at += height {
		n := min(height, vocab-at)
		w, err := open(dev, m.t, int64(at)*width, int64(n)*width)
		if m.failed(err) {
			dev.Free(w)
			return
		}
		part := room.Slice(0, rows*n) // these tokens' columns of the scores
		move := func(scores kernel.Buffer, back bool) {
			for r := range rows {
				dst, src := part.Slice(r*n, n), scores.Slice(r*vocab+at, n)
				if back {
					dst, src = src, dst
				}
				dev.Copy(dst, src)
			}
		}
		if t == kernel.NN {
			move(a, false)
			multiply(dev, t, c, part, w, rows, n, dim, accumulate || at > 0)
		} else {
			if accumulate {
				move(c, false)
			}
			multiply(dev, t, part, a, w, rows, n, dim, accumulate)
			move(c, true)
		}
		dev.Free(w)
	}
}

// multiply is MatMul for w (tokens, dim).
func multiply(dev kernel.Device, t kernel.Trans, c, a, w kernel.Buffer, rows, tokens, dim int, accumulate bool) {
	if t == kernel.NN {
		tokens, dim = dim, tokens
	}
	dev.MatMul(t, c, a, w, rows, tokens, dim, accumulate)
}
