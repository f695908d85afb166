// Package model defines a trainable network: named parameters grouped into units, and stages with Forward and Backward
// on a kernel.Device. A model does not know that it is sharded. Each stage gets whole tensors for the duration of a
// call.
//
// model/vit has vision transformers, and model/gpt and model/llama have language models. model/lora adds adapters
// to a model. model/modeltest checks any Model's gradients against finite differences.
package model
