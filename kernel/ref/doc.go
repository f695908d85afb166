// Package ref is the specification of the ops. It defines what every exact backend computes, bit for bit in float32. It
// is plain, sequential, scalar Go, and it is slow. docs/internals/numerics.md explains the rules; kernel/kerneltest
// compares other devices with this one.
//
// A chain is a sum whose terms are added one at a time, in a fixed order. Three rules hold everywhere. First, dot
// products in MatMul and attention are chains of FMA in order of increasing k. Second, every other operation is rounded
// on its own. That is why the code says float32(x*y) + z: the conversion stops Go's compiler from fusing, as it
// otherwise does on some architectures. Third, reductions along a row use 16 lanes and a fixed tree, while reductions
// over rows use one chain. The sign and payload of a NaN are not part of the contract.
//
// The package also computes initial values (init.go) and the scalars of schedules (scalar.go). These can't use package
// math, whose last bit differs between architectures.
package ref
