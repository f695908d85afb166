package offload_test

import (
	"bytes"
	"cmp"
	"fmt"
	"testing"

	"shoal/kernel"
	"shoal/kernel/cpu"
	"shoal/kernel/kerneltest"
	"shoal/kernel/offload"
	"shoal/kernel/ref"
)

// open combines two CPU devices, one of which stands in for a GPU.
func open(t testing.TB) kernel.Device {
	t.Helper()
	gpu, err1 := cpu.New(cpu.Config{Threads: 1})
	host, err2 := cpu.New(cpu.Config{Threads: 1})
	if err := cmp.Or(err1, err2); err != nil {
		t.Fatal(err)
	}
	return offload.New(gpu, host)
}

func TestSuite(t *testing.T) {
	if testing.Short() {
		t.Skip("mostly repeats kernel/cpu's suite")
	}
	kerneltest.Run(t, func(t *testing.T) kernel.Device { return open(t) })
}

// Long-lived state is only in host memory, and the meter counts both memories.
func TestWhere(t *testing.T) {
	gpu, host := ref.New(), ref.New()
	d := offload.New(gpu, host)
	defer d.Close()
	for c := range kernel.NumClasses {
		d.Alloc(c, kernel.F32, 10)
		held := c == kernel.Parameters || c == kernel.Gradients || c == kernel.Optimizer || c == kernel.Backups
		if on := host.Meter().Live(c) == 40; on != held || gpu.Meter().Live(c) != 40-host.Meter().Live(c) ||
			d.Meter().Live(c) != 40 {
			t.Errorf("%v: %d bytes on the GPU, %d on the host, %d of both",
				c, gpu.Meter().Live(c), host.Meter().Live(c), d.Meter().Live(c))
		}
	}
}

// Ops on shards give the same bits whichever device each buffer is on.
func TestAcross(t *testing.T) {
	const n = 37
	h := kernel.AdamW{Scale: 0x1p-4, LR: 1e-3, Decay: 5e-5, Beta1: 0.9, Beta2: 0.999, Eps: 1e-8, C1: 3.7, C2: 333.6}
	for _, op := range []struct {
		name    string
		types   []kernel.DType // of the buffers; the first one is the output
		out     int            // its length
		compute func(d kernel.Device, b []kernel.Buffer)
		stays   int // number of trailing buffers that stay on the output's device
	}{
		{"Zero", []kernel.DType{kernel.F32}, n, func(d kernel.Device, b []kernel.Buffer) { d.Zero(b[0]) }, 0},
		{"Copy", []kernel.DType{kernel.I32, kernel.I32}, n, func(d kernel.Device, b []kernel.Buffer) {
			d.Copy(b[0], b[1])
		}, 0},
		{"ToBF16", []kernel.DType{kernel.BF16, kernel.F32}, n, func(d kernel.Device, b []kernel.Buffer) {
			d.ToBF16(b[0], b[1])
		}, 0},
		{"FromBF16", []kernel.DType{kernel.F32, kernel.BF16}, n, func(d kernel.Device, b []kernel.Buffer) {
			d.FromBF16(b[0], b[1])
		}, 0},
		{"AddI32", []kernel.DType{kernel.I32, kernel.I32}, n, func(d kernel.Device, b []kernel.Buffer) {
			d.AddI32(b[0], b[1])
		}, 0},
		{"SumSquares", []kernel.DType{kernel.I32, kernel.I32}, 4, func(d kernel.Device, b []kernel.Buffer) {
			d.SumSquares(b[0], b[1])
		}, 0},
		{"AdamW", []kernel.DType{kernel.F32, kernel.F32, kernel.F32, kernel.I32}, n,
			func(d kernel.Device, b []kernel.Buffer) { d.AdamW(b[0], b[1], b[2], b[3], h) }, 3},
	} {
		for sides := range 1 << (len(op.types) - op.stays) {
			t.Run(fmt.Sprintf("%s %b", op.name, sides), func(t *testing.T) {
				var got [2][]byte
				for i, d := range []kernel.Device{open(t), ref.New()} {
					var buffers []kernel.Buffer
					for j, typ := range op.types {
						c, size := kernel.Gathered, n
						if sides>>min(j, len(op.types)-op.stays-1)&1 == 1 {
							c = kernel.Parameters
						}
						if j == 0 {
							size = op.out
						}
						whole := d.Alloc(c, typ, size+5)
						d.Upload(whole, pattern(whole))
						buffers = append(buffers, whole.Slice(3, size))
						defer d.Free(whole)
					}
					op.compute(d, buffers)
					got[i] = make([]byte, op.out*op.types[0].Size())
					if err := d.Download(got[i], buffers[0]); err != nil {
						t.Fatal(err)
					}
				}
				if !bytes.Equal(got[0], got[1]) {
					t.Errorf("got  %x\nwant %x", got[0], got[1])
				}
			})
		}
	}
}

// pattern fills a buffer with positive numbers that all differ.
func pattern(b kernel.Buffer) []byte {
	switch b.Mem.DType() {
	case kernel.I32:
		x := make([]int32, b.Len)
		for i := range x {
			x[i] = int32(1_000_003 * (i + 1))
		}
		return kernel.Bytes(x)
	case kernel.BF16:
		x := make([]uint16, b.Len)
		for i := range x {
			x[i] = uint16(0x3f80 + i)
		}
		return kernel.Bytes(x)
	}
	x := make([]float32, b.Len)
	for i := range x {
		x[i] = 1 / float32(i+3)
	}
	return kernel.Bytes(x)
}
