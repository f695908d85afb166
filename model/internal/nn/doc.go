// Package nn holds the parts that the transformers share: a linear layer, the pre-norm block, and parameter
// constructors. It fixes the order of ops, and therefore the exact results of every model that uses it.
//
// In shape comments B is the batch, T the tokens of a sample, C the width (Dim), H the heads.
package nn
