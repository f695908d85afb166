// Package vit has two vision transformers (Dosovitskiy et al. 2021, arXiv 2010.11929).
//
// Model is the simplified form of Beyer et al. 2022 (arXiv 2205.01580): no class token, and the mean over all tokens
// before a linear head. Unlike that paper, it learns its position embeddings. Its goldens come from PyTorch, see
// scripts/goldens. HF is the original form, with the parameters of Hugging Face's ViTForImageClassification.
//
// Each is a model.Model: unit 0 holds patch embedding, positions, final norm and head, each further unit one block.
//
// In shape comments B is the batch, T the tokens of an image, C the width (Dim), H the heads, P the numbers in a patch.
package vit
