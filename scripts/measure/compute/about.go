package compute

import (
	"context"
	"fmt"
	"slices"

	"shoal/scripts/internal/match"
	"shoal/scripts/internal/torch"
)

// about describes the Python process and its libraries.
type about struct {
	Python, Torch, NumPy string
	Threads              int
	Capability           string   // the instruction set of PyTorch's own kernels
	Config               []string // lines of torch.__config__.show()
	Libraries            []library
}

// library is a multithreaded library, as reported by threadpoolctl.
type library struct {
	API          string `json:"internal_api"`
	Version      string
	Architecture string
	Layer        string `json:"threading_layer"`
	Threads      int    `json:"num_threads"`
}

// checkOpenBLAS returns an error if NumPy lacks OpenBLAS, the baseline for matrix products.
func (a *about) checkOpenBLAS() error {
	if !slices.ContainsFunc(a.Libraries, func(l library) bool { return l.API == "openblas" }) {
		return fmt.Errorf("numpy %s has no OpenBLAS, the baseline for matrix products: %+v", a.NumPy, a.Libraries)
	}
	return nil
}

// startTorch starts the Python process with the given number of threads. Cancelling ctx or calling Close ends it.
func startTorch(ctx context.Context, python string, threads int) (match.Torch, error) {
	p, err := torch.Start(ctx, python, "scripts/measure/compute/torch_side.py", threads)
	return match.Torch{Process: p}, err
}
