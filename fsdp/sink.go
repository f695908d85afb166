package fsdp

import (
	"shoal/kernel"
	"shoal/model"
)

// The gradient of an embedding or a head is computed, quantized and added to the local sum one slice at a time. Each
// element goes through the same operations as it would in a whole gradient.

// tableSlices is the most slices of one gradient. More would save little memory, and make products slow.
const tableSlices = 32

// sunk returns the tensor whose gradient a stage computes in slices, or -1.
func (c *Config) sunk(l *Layout, stage int) int {
	st := c.Model.Stages()[stage]
	layer, ok := st.Layer.(model.TableLayer)
	if !ok {
		return -1
	}
	i := layer.Table(l.labels*min(c.Hyper.Microbatch, c.Hyper.Batch)) - len(st.Base)
	if i < 0 {
		return -1
	}
	if s := l.Units[st.Unit].span(l.stages[stage][i]); !s.Frozen && s.N > leastSlice {
		return s.Tensor
	}
	return -1
}

// sliceRows returns the height of a gradient's slices.
func sliceRows(rows, cols int) int {
	n := min(tableSlices, (rows*cols+leastSlice-1)/leastSlice)
	return (rows + n - 1) / n
}

// gradientElements returns the float32 elements that one microbatch's gradients need in a stage.
func (c *Config) gradientElements(l *Layout, stage int) (n int) {
	u, sunk := &l.Units[c.Model.Stages()[stage].Unit], c.sunk(l, stage)
	for _, t := range l.stages[stage] {
		if s := u.span(t); t == sunk {
			cols := s.N / s.Param.Shape[0]
			n += sliceRows(s.Param.Shape[0], cols) * cols
		} else if !s.Frozen {
			n += s.N
		}
	}
	return n
}

// sink implements model.Sink.
type sink struct {
	dev     kernel.Device
	n       int
	largest kernel.Buffer                  // one element: the largest magnitude so far
	collect func(g kernel.Buffer, off int) // adds a slice to the local sum
}

func (s *sink) DType() kernel.DType { return kernel.F32 }
func (s *sink) Len() int            { return s.n }

func (s *sink) Fill(cols int, f func(rows kernel.Buffer, first int)) {
	rows := s.n / cols
	height := sliceRows(rows, cols)
	room := s.dev.Alloc(kernel.GradientWork, kernel.F32, height*cols)
	defer s.dev.Free(room)
	both := s.dev.Alloc(kernel.GradientWork, kernel.F32, 2)
	defer s.dev.Free(both)
	for first := 0; first < rows && !room.None(); first += height { // none after a failed allocation; Sync reports it
		g := room.Slice(0, min(height, rows-first)*cols)
		f(g, first)
		s.dev.Copy(both.Slice(0, 1), s.largest)
		s.dev.MaxAbs(both.Slice(1, 1), g)
		s.dev.MaxAbs(s.largest, both)
		s.collect(g, first*cols)
	}
}
