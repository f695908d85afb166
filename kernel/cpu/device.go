package cpu

import (
	"fmt"
	"runtime"

	"shoal/kernel"
	"shoal/kernel/cpu/gemm"
	"shoal/kernel/cpu/internal/workers"
	"shoal/kernel/host"
	"shoal/kernel/ref"
)

// Config says how a Device uses the machine. The zero Config uses all of it.
type Config struct {
	Threads int    // goroutines that compute; 0 means GOMAXPROCS
	Path    string // code path: "avx512", "avx2", "neon" or "generic"; "" means the best one here
	Bytes   int64  // limit on the total size of live buffers; 0 means no limit
}

// Device implements kernel.Device.
type Device struct {
	*host.Heap
	kernel.Checked
	path  string
	ops   *ops
	teams map[int]*team // keyed by number of parts; see Each
}

var _ kernel.Parallel = (*Device)(nil)

// New starts a device. A path that can't run here, or a negative number of threads, is an error.
func New(cfg Config) (*Device, error) {
	if cfg.Threads < 0 || cfg.Threads > 4096 {
		return nil, fmt.Errorf("cpu: %d threads: want 1 to 4096, or 0 for all cores", cfg.Threads)
	}
	if cfg.Threads == 0 {
		cfg.Threads = runtime.GOMAXPROCS(0)
	}
	k, err := gemm.Select(cfg.Path)
	if err != nil {
		return nil, fmt.Errorf("cpu: %w", err)
	}
	h, c := host.New(false), workers.New(cfg.Threads)
	h.Limit = cfg.Bytes
	o := &ops{gemm: k, loops: selectLoops(k.Name()), pool: c, scratch: make([]scratch, cfg.Threads)}
	return newDevice(h, k.Name(), o), nil
}

func newDevice(h *host.Heap, path string, o *ops) *Device {
	o.host = h
	return &Device{Heap: h, Checked: kernel.Checked{Raw: o, Host: h}, path: path, ops: o, teams: map[int]*team{}}
}

// Name implements kernel.Device.
func (d *Device) Name() string { return "cpu/" + d.path }

// Close implements kernel.Device. It waits for the device's goroutines.
func (d *Device) Close() error {
	d.stop()
	return d.Heap.Close()
}

// ops implements the ops for buffers that are already checked. Ops it does not override come from kernel/ref.
type ops struct {
	ref.Ops
	host    kernel.Host
	gemm    *gemm.Kernel
	loops   loops
	pool    *workers.Pool
	scratch []scratch // one per worker
	args    args
}

// args has a slot for each op's arguments. Workers share the arguments, so without a slot every op would allocate. One
// slot is enough because a device runs one op at a time.
type args struct {
	f32Unary          unary[float32, float32]
	i32Unary          unary[int32, int32]
	toBF16            unary[uint16, float32]
	fromBF16          unary[float32, uint16]
	dequantize        dequantize
	binary            binary
	zero              zero
	copy              copied
	matMul            matMul
	compactMatMul     compactMatMul
	addRows           addRows
	sumRows           sumRows
	meanRows          meanRows
	meanRowsBackward  meanRowsBackward
	embeddingBackward embeddingBackward
	layerNorm         layerNorm
	normColumns       normColumns
	normRows          normRows
	rmsNorm           rmsNorm
	rmsColumns        rmsColumns
	rmsRows           rmsRows
	rope              rope
	scaled            scaled
	swiGLUBackward    swiGLUBackward
	attention         attention
	attentionBackward attentionBackward
	attentionApart    attentionApart
	crossEntropy      crossEntropy
	argmax            argmax
	maxAbs            maxAbs
	quantize          quantize
	stochastic        stochastic
	squares           squares
	adamW             adamW
}

// run stores args in place and runs the op on o's pool. It then clears place, so the op's buffers are not retained.
func run[A any, T interface {
	*A
	workers.Task
}](o *ops, place *A, args A, total, grain int) {
	*place = args
	o.pool.Split(total, grain, T(place))
	var none A
	*place = none
}

// scratch is the memory of one worker.
type scratch struct {
	gemm   gemm.Scratch
	f32    [3][]float32
	max    uint32
	square squareSum
}

// floats returns the worker's i-th buffer, of n elements with undefined contents.
func (s *scratch) floats(i, n int) []float32 {
	if cap(s.f32[i]) < n {
		s.f32[i] = make([]float32, n)
	}
	return s.f32[i][:n]
}

var f32, i32, bf16 = host.F32, host.I32, host.BF16
