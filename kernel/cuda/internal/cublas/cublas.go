//go:build !nocuda && (linux || darwin || windows) && (amd64 || arm64)

package cublas

import (
	"cmp"
	"fmt"
	"unsafe"

	"github.com/ebitengine/purego"

	"shoal/kernel"
	"shoal/kernel/cuda/internal/driver"
)

// function identifies a library function. It is an index into Library.address.
type function int

const (
	create function = iota
	destroy
	getVersion
	setStream
	gemm
	functions // how many there are
)

var symbols = [functions]string{
	create:     "cublasCreate_v2",
	destroy:    "cublasDestroy_v2",
	getVersion: "cublasGetVersion_v2",
	setStream:  "cublasSetStream_v2",
	gemm:       "cublasGemmEx",
}

// Library is a cuBLAS handle bound to one context and one stream.
type Library struct {
	Path    string // where it was found
	Version int    // as 10000*major + 100*minor + patch
	address [functions]uintptr
	handle  uintptr
	factors *[2]float32 // the constants 0 and 1, which cuBLAS takes by pointer
}

// Open initialises the first working cuBLAS, in the calling OS thread's current context.
func Open(s driver.Stream) (*Library, error) {
	first := error(nil)
	for library, path := range libraries {
		l, err := start(library, path, s)
		if err == nil {
			return l, nil
		}
		first = cmp.Or(first, err)
	}
	return nil, cmp.Or(first, ErrNotFound)
}

func start(library uintptr, path string, s driver.Stream) (*Library, error) {
	l := &Library{Path: path, factors: &[2]float32{0, 1}}
	for f, symbol := range symbols {
		var err error
		if l.address[f], err = driver.Symbol(library, symbol); err != nil {
			return nil, fmt.Errorf("cuBLAS (%s) has no %s", path, symbol)
		}
	}
	l.Path = cmp.Or(driver.FileOf(library, l.address[create]), path)
	if err := l.call(create, uintptr(unsafe.Pointer(&l.handle))); err != nil {
		return nil, err
	}
	version := new(int32)
	err := cmp.Or(l.call(getVersion, l.handle, uintptr(unsafe.Pointer(version))), l.call(setStream, l.handle, uintptr(s)))
	l.Version = int(*version)
	if err != nil {
		_ = l.Close()
		return nil, err
	}
	return l, nil
}

// Close frees the library's GPU resources once its work is done.
func (l *Library) Close() error { return l.call(destroy, l.handle) }

// String returns the library's name, version and path.
func (l *Library) String() string {
	return fmt.Sprintf("cuBLAS %d.%d.%d (%s)", l.Version/10000, l.Version/100%100, l.Version%100, l.Path)
}

// Constants of cublasOperation_t, cudaDataType_t and so on.
const (
	asIs, transposed   = 0, 1
	float32s, bfloat16 = 0, 14
	sumsInFloat32      = 68
	defaultAlgorithm   = -1
)

// MatMul queues c (float32) = a*b or c += a*b, as in kernel.Ops; a and b are bf16.
//
// cuBLAS is column-major, so it sees our row-major c (m,n) as c^T = b^T a^T. We therefore pass b first, and ask cuBLAS
// to transpose exactly the operands that t transposes.
func (l *Library) MatMul(t kernel.Trans, c, a, b driver.Address, m, n, k int, accumulate bool) error {
	turnA, rowA, turnB, rowB := asIs, k, asIs, n
	switch t {
	case kernel.NT:
		turnB, rowB = transposed, k
	case kernel.TN:
		turnA, rowA = transposed, m
	}
	old := &l.factors[0]
	if accumulate {
		old = &l.factors[1]
	}
	algorithm := defaultAlgorithm
	return l.call(gemm, l.handle, uintptr(turnB), uintptr(turnA), uintptr(n), uintptr(m), uintptr(k),
		uintptr(unsafe.Pointer(&l.factors[1])),
		uintptr(b), bfloat16, uintptr(rowB), uintptr(a), bfloat16, uintptr(rowA), uintptr(unsafe.Pointer(old)),
		uintptr(c), float32s, uintptr(n), sumsInFloat32, uintptr(algorithm))
}

//go:uintptrescapes
func (l *Library) call(f function, args ...uintptr) error {
	if result, _, _ := purego.SyscallN(l.address[f], args...); int32(result) != 0 {
		return fmt.Errorf("cuBLAS (%s): %s returned status %d", l.Path, symbols[f], int32(result))
	}
	return nil
}
