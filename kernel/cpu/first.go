//go:build (amd64 || arm64) && !noasm

package cpu

// first returns the address of x[0]. It panics if x has no room for n elements.
func first[T float32 | int32 | uint16](x []T, n int) *T { return &x[:n][0] }
