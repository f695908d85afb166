// Package data provides training samples. It chooses the samples of each step, generates the digits of the default run,
// and reads images and tokens from files that are split into hashed chunks.
//
// It uses only integer arithmetic and single operations that IEEE 754 defines exactly, so the same arguments give the
// same bits on every architecture. Nothing depends on the number of peers.
package data
