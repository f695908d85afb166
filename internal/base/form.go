package base

import (
	"shoal/internal/nf4"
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

// Read fills dst with a tensor's values as they are in the model's files, starting at element first.
type Read func(name string, first int, dst []float32) error

// of returns the form of one tensor.
func (f Form) of(t model.BaseTensor) Form {
	if f == NF4 && !t.Linear {
		return BF16
	}
	return f
}

// Size returns the bytes that the tensors take in this form.
func (f Form) Size(tensors ...model.BaseTensor) (n int64) {
	for _, t := range tensors {
		switch f.of(t) {
		case NF4:
			n += nf4.Size(t.Len())
		case BF16:
			n += 2 * int64(t.Len())
		default:
			n += 4 * int64(t.Len())
		}
	}
	return n
}

// packed is a tensor in its form.
type packed struct {
	dtype  kernel.DType
	data   []byte
	matrix *nf4.Matrix // if data holds its codes
}

// piece is the number of elements that are rounded at once. An embedding may be too large to hold as float32.
const piece = 1 << 18

// pack reads a tensor and converts it.
func (f Form) pack(t model.BaseTensor, read Read) (*packed, error) {
	if f.of(t) == BF16 && !t.Transposed {
		return packPieces(t, read)
	}
	x := make([]float32, t.Len())
	if err := read(t.Name, 0, x); err != nil {
		return nil, err
	}
	if t.Transposed {
		x = Transpose(x, t.Shape[1])
	}
	switch f.of(t) {
	case NF4:
		m := nf4.Quantize(x)
		return &packed{kernel.I32, m.Codes, m}, nil
	case BF16:
		half := make([]uint16, len(x))
		toBF16(half, x)
		return &packed{dtype: kernel.BF16, data: kernel.Bytes(half)}, nil
	}
	return &packed{dtype: kernel.F32, data: kernel.Bytes(x)}, nil
}

func packPieces(t model.BaseTensor, read Read) (*packed, error) {
	half := make([]uint16, t.Len())
	err := readPieces(t, read, func(at int, x []float32) { toBF16(half[at:], x) })
	return &packed{dtype: kernel.BF16, data: kernel.Bytes(half)}, err
}

// readPieces calls use with each piece of a tensor, and the index of its first element.
func readPieces(t model.BaseTensor, read Read, use func(at int, x []float32)) error {
	room := make([]float32, min(piece, t.Len()))
	for at := 0; at < t.Len(); at += piece {
		x := room[:min(piece, t.Len()-at)]
		if err := read(t.Name, at, x); err != nil {
			return err
		}
		use(at, x)
	}
	return nil
}

func toBF16(y []uint16, x []float32) {
	for i, v := range x {
		y[i] = ref.ToBF16(v)
	}
}

// Values returns a tensor as a layer gets it: rounded to this form, and transposed if t says so.
func (f Form) Values(t model.BaseTensor, read Read) ([]float32, error) {
	p, err := f.pack(t, read)
	if err != nil {
		return nil, err
	}
	if p.dtype == kernel.F32 {
		return kernel.Floats(p.data), nil
	}
	x := make([]float32, t.Len())
	if p.matrix != nil {
		ref.Dequantize(x, p.data, nf4.Levels[:], p.matrix.Scales(nil))
		return x, nil
	}
	for i, v := range kernel.View[uint16](p.data) {
		x[i] = ref.FromBF16(v)
	}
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
