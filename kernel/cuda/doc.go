// Package cuda is a kernel.Device on an NVIDIA GPU. It needs only the GPU's driver, which it loads at run time. The
// same program runs on machines without a driver, where Open returns an error.
//
//	d, err := cuda.Open(cuda.Config{Index: 0})
//	if err != nil {
//		return err // no driver, no such GPU, one that is too old, or no memory left
//	}
//	defer d.Close()
//
// The kernels in the kernels folder are embedded as PTX. The driver compiles them for its GPU, which takes a few
// seconds the first time, and caches the result on disk. They match kernel/ref bit for bit unless Config.Fast is set.
//
// Ops are asynchronous. Uploads overlap with them and go through pinned memory. After a GPU fault every call fails.
//
// The nocuda build tag removes CUDA support, for statically linked programs.
package cuda
