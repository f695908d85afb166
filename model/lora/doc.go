// Package lora adds low-rank adapters to the linear layers of a built-in model (Hu et al. 2021, arXiv 2106.09685).
//
// The adapters are the only parameters of the result. The original model's tensors become its model.Stage.Base, so they
// are not sharded, sent or saved. Adapters have the shapes and initial distributions that they have in Hugging Face's
// peft library.
package lora
