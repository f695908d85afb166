// Package cpu is the device for processors. It computes the same bits as kernel/ref, using all cores.
//
// Matrix products run in kernel/cpu/gemm. Other ops are loops that keep kernel/ref's order of operations. There is
// assembly for AVX-512 and AVX2 (loops_amd64.s), and for NEON where plain Go is slowest (loops_arm64.s); generate.sh
// writes both with scripts/gen/loops. Other platforms and the noasm build tag use plain Go (loops_generic.go,
// rows_generic.go).
//
// Each device has a pool of goroutines. An op is split by rows, columns or heads, never within a chain of additions, so
// the result does not depend on the number of threads.
package cpu
