// Package codec turns tensor bytes into wire bytes and back.
//
// Tensor elements are little-endian and take 2 bytes (bf16) or 4 (float32, or int32 for fixed-point gradients). There
// are two lossless ways to shrink them. Narrow halves 4-byte elements that all fit in 2 bytes. Pack splits the elements
// into byte planes (all lowest bytes, all second bytes, and so on) and entropy-codes each plane separately, because
// signs and exponents compress well and mantissas don't. A Chooser decides whether packing pays on a link.
//
// All functions may be called from several goroutines at once. Nothing here changes a value: a run's result does not
// depend on whether its bytes were packed.
package codec
