// Package offload combines two devices, so that a GPU can train a model whose state doesn't fit in its memory.
// Long-lived state stays in host memory: this peer's shards of the parameters, gradients and optimizer state, and its
// backups. Only a step's working buffers are on the GPU.
//
// The GPU computes the model. The host device sums gradients and runs AdamW. Data moves between them in the same form
// as between peers, so parameters are rounded to bf16 first.
package offload
