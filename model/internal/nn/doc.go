// Package nn holds the parts that the transformers share: linear layers, norms, attention, the MLP, the pre-norm block
// and the head of a language model. It fixes the order of ops, and therefore the exact results of every model that uses
// it.
//
// A model declares each part with Params, which tells the part where to find its parameters among those of its stage.
// Parts work on matrices with one row per token, and take the number of rows from their input.
package nn
