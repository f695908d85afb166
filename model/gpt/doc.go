// Package gpt is a causal language model with GPT-2's architecture (Radford et al. 2019): token and position
// embeddings, pre-norm blocks, a final norm, and a head that shares its matrix with the token embedding. Parameters
// have the same names and shapes as in Hugging Face's GPT-2, so transformers can load a run's output.
//
// It is a model.LanguageModel: unit 0 holds embeddings and final norm, each further unit one block. Its goldens come
// from PyTorch, see scripts/goldens.
package gpt
