// Package generate continues a text with a language model on one device. It takes and gives token ids, and knows
// nothing of tokenizers or files.
//
// It runs the same layers as training does. With the KV cache, each new token needs only one new row of activations.
// The cache doesn't change a single bit of the scores.
package generate
