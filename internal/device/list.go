package device

import (
	"cmp"
	"context"
	"fmt"
	"runtime"
	"strings"
	"time"

	"shoal/internal/sysinfo"
	"shoal/kernel"
	"shoal/kernel/cpu"
	"shoal/kernel/cpu/gemm"
	"shoal/kernel/cuda"
	"shoal/kernel/kernelbench"
)

// List describes a machine's compute devices. Its JSON form is a stable interface.
type List struct {
	Devices []Found `json:"devices"`
	CUDA    string  `json:"cuda"` // where the driver was found, or why it isn't used
}

// Found is one device.
type Found struct {
	Name        string  `json:"device"` // a value for Config.Name
	Model       string  `json:"model"`
	Kernels     string  `json:"kernels"`
	Fingerprint string  `json:"fingerprint"`
	Memory      int64   `json:"memory_bytes"` // a peer's default offer: host memory, or free GPU memory
	GFLOPS      float64 `json:"gflops"`       // speed of float32 matrix products
	Fast        string  `json:"fast"`         // the backend for precision.compute: bf16; empty if there is none
	FastGFLOPS  float64 `json:"fast_gflops"`
	Problem     string  `json:"problem"` // why it can't be used; empty if it can
}

// Find opens each device and briefly measures its speed.
func Find(ctx context.Context) (*List, error) {
	host, err := cpu.New(cpu.Config{})
	if err != nil {
		return nil, err
	}
	f := Found{Name: CPU, Memory: sysinfo.Memory(),
		Model: fmt.Sprintf("%d cores; code paths: %s", runtime.GOMAXPROCS(0), strings.Join(gemm.Paths(), ", "))}
	f.measure(ctx, host)
	l := &List{Devices: []Found{f}}
	gpus, err := cuda.Devices()
	if err != nil {
		l.CUDA = "not used: " + strings.TrimPrefix(err.Error(), "cuda: ")
	}
	for i, gpu := range gpus {
		l.CUDA = fmt.Sprintf("the driver is %s, for CUDA %d.%d", gpu.Library, gpu.Driver/1000, gpu.Driver%1000/10)
		f := Found{Name: fmt.Sprintf("%s:%d", CUDA, i), Model: gpu.Name}
		f.open(ctx, i)
		l.Devices = append(l.Devices, f)
	}
	return l, context.Cause(ctx)
}

// open measures GPU i, with its exact kernels and with any fast ones.
func (f *Found) open(ctx context.Context, i int) {
	exact, err := proved(cuda.Config{Index: i})
	if err == nil {
		f.Memory = exact.FreeMemory()
		if f.measure(ctx, exact); f.Problem != "" || !exact.Info().HasBF16() {
			return
		}
		var fast *cuda.Device
		if fast, err = proved(cuda.Config{Index: i, Fast: true}); err == nil {
			f.Fast = fast.Fast()
			f.FastGFLOPS, err = speed(fast)
		}
	}
	if err != nil {
		f.Problem = err.Error()
	}
}

// proved opens a GPU, unless a peer would refuse its results.
func proved(c cuda.Config) (*cuda.Device, error) {
	host, err := cpu.New(cpu.Config{})
	if err != nil {
		return nil, err
	}
	defer host.Close()
	gpu, err := cuda.Open(c)
	if err != nil {
		return nil, err
	}
	if err := gpu.Prove(host); err != nil {
		gpu.Close()
		return nil, err
	}
	return gpu, nil
}

const (
	smallest = 256              // rows and columns of the first matrix tried
	largest  = 8192             // rows and columns of the last matrix tried
	enough   = time.Millisecond // a product that takes this long keeps a device busy
	measured = 50 * time.Millisecond
)

// measure fills in d's name, fingerprint and speed, and closes d.
func (f *Found) measure(ctx context.Context, d kernel.Device) {
	defer context.AfterFunc(ctx, func() { d.Cancel(context.Cause(ctx)) })()
	var err, err1 error
	f.Kernels = d.Name()
	f.Fingerprint, err = kernel.Fingerprint(d)
	f.GFLOPS, err1 = speed(d)
	if err = cmp.Or(err, err1); err != nil {
		f.Problem = err.Error()
	}
}

// speed returns d's GFLOP/s on matrices large enough to keep it busy. It closes d.
func speed(d kernel.Device) (gflops float64, err error) {
	b := kernelbench.On(d)
	defer b.Close()
	for n, seconds := smallest, 0.0; n <= largest && seconds < enough.Seconds(); n *= 2 {
		o := kernelbench.Products(kernel.NN, n, n, n, 1)
		if seconds, err = b.Seconds(o, measured); err != nil {
			return 0, err
		}
		gflops = o.FLOPs / seconds / 1e9
	}
	return gflops, nil
}
