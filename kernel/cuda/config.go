package cuda

// Config says which GPU to open. The zero value opens the first GPU.
type Config struct {
	Index int // the GPU's position in Devices

	// Fast computes products and attention on tensor cores, rounding operands to bf16 and summing in float32. The
	// results then differ from kernel/ref, within the bounds of kerneltest.RunFast. cuBLAS is used if it is installed
	// and faster. It has no effect unless Info.HasBF16.
	Fast bool

	// OwnKernels stops Fast from using cuBLAS, so that results don't depend on what is installed.
	OwnKernels bool
}

// Info describes a GPU.
type Info struct {
	Name            string
	UUID            string // as in nvidia-smi -L, without the prefix
	Capability      int    // compute capability, as 10*major + minor
	Multiprocessors int
	Memory          int64  // bytes
	Driver          int    // newest version of CUDA that the driver knows, as 1000*major + 10*minor
	Library         string // path of the driver library
}

// HasBF16 reports whether the GPU has the tensor cores that Config.Fast needs.
func (i Info) HasBF16() bool { return i.Capability >= 80 }
