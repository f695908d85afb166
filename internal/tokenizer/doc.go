// Package tokenizer turns text into token ids and back, as a model's tokenizer.json describes.
//
// It supports byte-level BPE (as in GPT-2, Llama 3 and Phi-4) and SentencePiece-style BPE (as in Llama 2 and Gemma 3),
// with the same ids as Hugging Face's tokenizers library. Any other setting causes an error that names it.
//
// Text passes through four stages. Added tokens are cut out (added.go), the rest is normalized (normalize.go) and split
// into words (split.go), and each word is merged into tokens (bpe.go).
package tokenizer
