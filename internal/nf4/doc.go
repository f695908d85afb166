// Package nf4 quantizes matrices to 4-bit NormalFloat with double quantization (Dettmers et al. 2023, arXiv
// 2305.14314), in the bytes that the bitsandbytes library produces on a CPU. docs/internals/numerics.md defines the
// format.
//
// Every step is a single IEEE operation, so all machines get the same bytes. Products are converted explicitly so that
// the compiler can't fuse them with additions.
package nf4
