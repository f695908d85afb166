package base

import (
	"shoal/internal/nf4"
	"shoal/internal/ordered"
	"shoal/kernel"
	"shoal/kernel/ref"
	"shoal/model"
)

// Form is a value of lora.base: the number format in which the base is kept and used.
type Form string

const (
	FP32 Form = "fp32"
	BF16 Form = "bf16"
	NF4  Form = "nf4" // the blocks' linear layers; all other tensors are BF16
)

// Read fills dst with a tensor's values as they are in the model's files, starting at element first. A Store calls it
// from several goroutines.
type Read func(name string, first int, dst []float32) error

// of returns the type of the buffer that holds a tensor, and its bytes. I32 means the codes of kernel.Compact.
func (f Form) of(t model.BaseTensor) (kernel.DType, int64) {
	switch {
	case f == FP32:
		return kernel.F32, 4 * int64(t.Len())
	case f == NF4 && t.Linear:
		return kernel.I32, 4 * int64(kernel.CodedLen(t.Len()))
	}
	return kernel.BF16, 2 * int64(t.Len())
}

// piece is the number of elements that a core converts at once. A whole tensor may be too large to hold as float32.
const piece = 1 << 20

// convert fills dst with a tensor in this form, starting at element first. Codes and transposed tensors can only be
// converted whole.
func (f Form) convert(dst []byte, t model.BaseTensor, first int, read Read) error {
	if t.Transposed {
		x := make([]float32, t.Len())
		if err := read(t.Name, 0, x); err != nil {
			return err
		}
		x = Transpose(x, t.Shape[1])
		read = func(_ string, at int, dst []float32) error {
			copy(dst, x[at:])
			return nil
		}
	}
	dtype, _ := f.of(t)
	n, w := len(dst)/dtype.Size(), kernel.Compact{}
	if dtype != kernel.F32 {
		w = kernel.ViewCompact(dtype, dst)
	}
	if dtype == kernel.I32 {
		n = t.Len()
	}
	err := ordered.Each((n+piece-1)/piece, func(i int) error {
		at := i * piece
		if dtype == kernel.F32 {
			return read(t.Name, first+at, kernel.Floats(dst)[at:min(n, at+piece)])
		}
		x := make([]float32, min(piece, n-at))
		err := read(t.Name, first+at, x)
		if dtype == kernel.I32 {
			nf4.Quantize(w.Codes[at/2:], w.Scales[at/kernel.ScaleBlock:], x)
			return err
		}
		for i, v := range x {
			w.Half[at+i] = ref.ToBF16(v)
		}
		return err
	})
	if dtype == kernel.I32 {
		copy(w.Levels, nf4.Levels[:])
		nf4.RoundScales(w.Scales)
	}
	return err
}

// Values returns a tensor as a layer gets it: rounded to this form, and transposed if t says so.
func (f Form) Values(t model.BaseTensor, read Read) ([]float32, error) {
	dtype, size := f.of(t)
	data := make([]byte, size)
	if err := f.convert(data, t, 0, read); err != nil || dtype == kernel.F32 {
		return kernel.Floats(data), err
	}
	x := make([]float32, t.Len())
	ref.Expand(x, kernel.ViewCompact(dtype, data), 0)
	return x, nil
}

// Transpose returns the transpose of a matrix with cols columns.
func Transpose(x []float32, cols int) []float32 {
	const band = 16 // rows at a time, so that writes fill whole cache lines
	rows, y := len(x)/cols, make([]float32, len(x))
	for top := 0; top < rows; top += band {
		for c := range cols {
			for r := top; r < min(top+band, rows); r++ {
				y[c*rows+r] = x[r*cols+c]
			}
		}
	}
	return y
}
