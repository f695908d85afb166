// Package llama is a causal language model with Llama's architecture (Touvron et al. 2023, arXiv 2302.13971): RMSNorm,
// rotary positions, grouped-query attention and SwiGLU. It also covers SmolLM2, Qwen2 (Config.QKVBias), Qwen3
// (Config.QKNorm), and with a Variant also Mistral, Gemma 3, Phi-3, SmolLM3 and Granite. Parameters have the same names
// and shapes as in Hugging Face's files.
//
// It is a model.LanguageModel. Unit 0 holds the embeddings, final norm and head, and each later unit holds one block.
package llama
