package codec

import (
	"encoding/binary"
	"slices"
)

// Form says which part of each 4-byte element is needed to restore it.
type Form uint8

const (
	Whole Form = iota // all 4 bytes
	Low               // the lower half: all elements are int32s from -2^15 to 2^15-1
	High              // the upper half: all lower halves are 0, as in bf16 values stored as float32
)

// Narrow appends the significant half of each 4-byte element of src to dst, and returns which half that is. If src is
// empty or both halves are needed, it appends nothing and returns Whole. It doesn't modify src.
func Narrow(dst, src []byte) ([]byte, Form) {
	f := formOf(src)
	if f == Whole {
		return dst, Whole
	}
	shift := 16 * int(f-Low)
	dst = slices.Grow(dst, len(src)/2)
	for len(src) >= 8 { // two elements
		v := binary.LittleEndian.Uint64(src) >> shift
		dst = binary.LittleEndian.AppendUint32(dst, uint32(v&0xffff|v>>16&0xffff0000))
		src = src[8:]
	}
	if len(src) > 0 {
		dst = binary.LittleEndian.AppendUint16(dst, uint16(binary.LittleEndian.Uint32(src)>>shift))
	}
	return dst, f
}

// Widen reverses Narrow in place. It expands the 2-byte values in the first half of b to fill all of b. With Whole it
// does nothing.
func Widen(b []byte, f Form) {
	if f == Whole {
		return
	}
	for i := len(b)/4 - 1; i >= 0; i-- {
		half := uint32(binary.LittleEndian.Uint16(b[2*i:]))
		v := half << 16
		if f == Low {
			v = uint32(int32(int16(half)))
		}
		binary.LittleEndian.PutUint32(b[4*i:], v)
	}
}

// formOf scans in small blocks, so that it can stop early on a tensor that can't be narrowed.
func formOf(src []byte) Form {
	if len(src) == 0 || len(src)%4 != 0 {
		return Whole
	}
	const some = 4 << 8
	low, high := true, true
	for len(src) > 0 {
		n := min(len(src), some)
		var over, under uint32 // bits outside of the lower and of the upper half
		for i := 0; i < n; i += 4 {
			v := binary.LittleEndian.Uint32(src[i:])
			over |= v + 1<<15
			under |= v
		}
		low, high = low && over>>16 == 0, high && under&0xffff == 0
		if !low && !high {
			return Whole
		}
		src = src[n:]
	}
	if low {
		return Low
	}
	return High
}
