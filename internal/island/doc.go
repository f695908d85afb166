// Package island has the arithmetic of training on islands (DiLoCo: Douillard et al. 2023, arXiv 2311.08105). It knows
// nothing of networks; internal/round decides who computes what.
//
// Every batch is cut into equal slices, one for each island. In a round, each island trains on its slices for a few
// steps, beginning at the same [Start]. Its [Result] is the change in the parameters, in 4 bits each. The results are
// added exactly and rounded to an update of 8 bits each, which gives the next Start.
//
// An island has no state of its own. Its Result depends only on the run file, the Start and its number, so any device
// can compute it, and two devices must get the same bytes.
//
// docs/internals/numerics.md specifies all of this. It is what `precision.outer: int4` means, so it must never change.
//
//	run.go       the rounds, and how the parameters are cut into blocks and pieces
//	start.go     what a round begins with
//	compute.go   one island, and the held-out loss
//	result.go    what an island ends with
//	join.go      from the results to the next start
//	block.go     the encoding of one block
package island
