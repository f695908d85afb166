package data

import (
	"encoding/binary"
	"fmt"
)

// MNIST's idx format (https://yann.lecun.com/exdb/mnist/) consists of two zero bytes, the element type, the number of
// dimensions, each dimension as a big-endian uint32, and then the elements in row-major order.

// The supported element types.
const (
	idxBytes = 0x08 // unsigned bytes, the only type in MNIST
	idxInts  = 0x0c // 4 bytes, big endian
)

// idxHeader returns the size in bytes of a header with dims dimensions.
func idxHeader(dims int) int { return 4 + 4*dims }

// IdxHeader returns the header of an idx file of byte images (3 or 4 dimensions) or 4-byte labels (1 dimension).
func IdxHeader(dims ...int) []byte {
	kind := byte(idxBytes)
	if len(dims) == 1 {
		kind = idxInts
	}
	b := []byte{0, 0, kind, byte(len(dims))}
	for _, n := range dims {
		b = binary.BigEndian.AppendUint32(b, uint32(n))
	}
	return b
}

// idxForm is the expected element type and number of dimensions of an idx file.
type idxForm struct {
	kind byte
	dims int
}

// size returns the size of an element in bytes.
func (f idxForm) size() int64 {
	if f.kind == idxInts {
		return 4
	}
	return 1
}

// parseIdx parses an idx header and returns the shape. It checks that the shape agrees with the file's size. Errors
// give the byte offset.
func parseIdx(header []byte, size int64, form idxForm) ([]int, error) {
	dims := form.dims
	kinds := map[byte]string{1: "labels", 3: "images", 4: "images"}
	want := kinds[byte(dims)]
	if len(header) >= 4 && header[0] == 0 && header[1] == 0 && header[2] == form.kind && header[3] != byte(dims) {
		if got := kinds[header[3]]; got != "" && got != want {
			return nil, fmt.Errorf("byte 3: it has %s where %s should be: are two files swapped", got, want)
		}
		return nil, fmt.Errorf("byte 3: it has %d dimensions, %s have %d", header[3], want, dims)
	}
	if magic := []byte{0, 0, form.kind, byte(dims)}; len(header) < 4 || string(header[:4]) != string(magic) {
		return nil, fmt.Errorf("byte 0: it begins with % x, an idx file with %s begins with % x",
			header[:min(4, len(header))], want, magic)
	}
	if len(header) < idxHeader(dims) {
		return nil, fmt.Errorf("byte %d: it ends inside the header, which has %d bytes", len(header), idxHeader(dims))
	}
	var shape []int
	total := int64(1)
	for d := range dims {
		n := int64(binary.BigEndian.Uint32(header[4+4*d:]))
		if n > 0 && total > MaxFileSize/n {
			return nil, fmt.Errorf("byte %d: dimension %d is %d, which is too large", 4+4*d, d, n)
		}
		total *= n
		shape = append(shape, int(n))
	}
	if whole := int64(idxHeader(dims)) + total*form.size(); size != whole {
		what := "is cut short"
		if size > whole {
			what = "is too long"
		}
		return nil, fmt.Errorf("byte %d: it %s: its header promises %d bytes in all for %v",
			min(size, whole), what, whole, shape)
	}
	return shape, nil
}
