// Package testdriver builds stand-ins for NVIDIA's libcuda.so.1 and libcublas.so.12, which tests load on machines
// without a GPU. They run the sources of kernel/cuda on the CPU, ordering the threads differently in each block.
// Mistakes that a GPU sometimes forgives always fail here:
//
//   - uninitialised memory holds NaNs, and an access to freed or unallocated memory fails the launch
//   - the target of an asynchronous copy holds garbage until the copy is waited for
//   - a launch fails if only some threads of a block reach a barrier, or if the lanes of a warp diverge
//   - a stream does nothing until something waits for it
//   - a module whose kernels don't match the sources is not loaded
//
// The caller gets a CUDA error, and the cause is printed to standard error. The environment variable SHOAL_TESTDRIVER
// sets the GPU's properties and injects failures; see driver/settings.h.
package testdriver
