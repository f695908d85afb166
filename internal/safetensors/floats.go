package safetensors

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"github.com/x448/float16"
)

// Float reports whether ReadFloats can read this type.
func (d DType) Float() bool { return d == F32 || d == BF16 || d == F16 }

// ReadFloats is like ReadAt, but converts F32, BF16 or F16 to float32. The conversion is exact.
func (f *File) ReadFloats(name string, element int, dst []float32) error {
	t, _ := f.Tensor(name)
	if !t.DType.Float() {
		return fmt.Errorf("safetensors: %s has no tensor %.80q of type F32, BF16 or F16", f.name, name)
	}
	const batch = 1 << 20 // so that concurrent readers of a file in chunks seldom need one twice
	buffer := make([]byte, min(len(dst), batch)*t.DType.Size())
	for part := range slices.Chunk(dst, batch) {
		raw := buffer[:len(part)*t.DType.Size()]
		if err := f.ReadAt(name, element, raw); err != nil {
			return err
		}
		widen(part, raw, t.DType)
		element += len(part)
	}
	return nil
}

func widen(dst []float32, raw []byte, from DType) {
	switch from {
	case F32:
		for i := range dst {
			dst[i] = math.Float32frombits(binary.LittleEndian.Uint32(raw[4*i:]))
		}
	case BF16:
		for i := range dst {
			dst[i] = math.Float32frombits(uint32(binary.LittleEndian.Uint16(raw[2*i:])) << 16)
		}
	case F16:
		for i := range dst {
			dst[i] = float16.Frombits(binary.LittleEndian.Uint16(raw[2*i:])).Float32()
		}
	}
}
