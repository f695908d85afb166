// Package modeldir writes the folder of a trained model, and runs the model in such a folder or in one from Hugging
// Face. docs/reference/model.md describes the format.
//
//	config.go      config.json
//	companions.go  the other files beside the weights
//	bytes.go       the tokenizer of a byte-level model
//	check.go       checking a folder before training
//	writer.go      writing the model at the end of a run
//	export.go      writing the model of a checkpoint
//	ollama.go      the Modelfile of a chat model
//	gguf.go        writing a model for llama.cpp and ollama
//	model.go       opening a folder and verifying its state hash
//	adapter.go     opening it with an adapter; merge.go adds the adapter to the weights
//	evaluate.go    evaluating the model
//	sample.go      continuing a text
//	chat.go        answering in a chat
//	tokens.go      the model's own tokenizer and chat template
package modeldir
