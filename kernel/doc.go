// Package kernel is the contract between models and the devices that compute them: Device, Buffer and the op list.
//
// The implementations are in subpackages. kernel/ref is the scalar specification; kernel/cpu, kernel/wasm and
// kernel/cuda give the same bits; kernel/kerneltest is the suite that all of them pass. kernel/host manages memory for
// devices that compute in Go's heap. None of them knows about networks, shards or models.
//
// Checked is the front end of every device and turns invalid calls into errors. Fingerprint identifies the bits that a
// device computes.
package kernel
