// Package cublas calls cuBLAS, NVIDIA's matrix library, if the CUDA toolkit, PyTorch or ollama has installed it. It is
// optional.
package cublas
