package model

import "slices"

// Encoder is an optional interface for a Model that needs to reorder or rescale a sample's floats. It is applied to
// each sample on the host, before upload (see EncodeBatch).
type Encoder interface {
	// Encode writes the encoded form of src to dst. Each holds one sample's Spec.Floats values, and they don't overlap.
	// Encode must be a pure function of src and give the same bits on every machine.
	Encode(dst, src []float32)
}

// EncodeBatch replaces b.Floats with their encoded form if m is an Encoder. The old slice stays unchanged until the
// next EncodeBatch of b, which may reuse it.
func EncodeBatch(m Model, b *Batch) {
	e, ok := m.(Encoder)
	n := m.Sample().Floats
	if !ok || n == 0 {
		return
	}
	src, dst := b.Floats, slices.Grow(b.spare[:0], len(b.Floats))[:len(b.Floats)]
	for lo := 0; lo+n <= len(src); lo += n {
		e.Encode(dst[lo:lo+n:lo+n], src[lo:lo+n:lo+n])
	}
	b.Floats, b.spare = dst, src
}
