//go:build linux && !nocuda && (amd64 || arm64)

package cuda

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"shoal/internal/testing/tier"
	"shoal/kernel"
	"shoal/kernel/cuda/testdriver"
	"shoal/kernel/kerneltest"
	"shoal/kernel/ref"
)

// cuBLAS is found in the toolkit's folder. Products of small integers are exact on every backend.
func TestCuBLAS(t *testing.T) {
	toolkit := t.TempDir()
	if err := os.Symlink(testdriver.Build(t), filepath.Join(toolkit, "lib64")); err != nil {
		t.Fatal(err)
	}
	t.Setenv("CUDA_HOME", toolkit)
	d := openWith(t, Config{Fast: true})
	defer d.Close()
	c := d.Raw.(fastOps).cublas
	if c == nil {
		t.Fatalf("there is no cuBLAS: %s", d.Fast())
	}
	c.faster[0] = true // override this machine's measurement
	if !strings.Contains(d.Fast(), "cuBLAS 12.1.3") {
		t.Errorf("Fast: %q, want it to mention cuBLAS", d.Fast())
	}
	if tier.Long() {
		if err := d.Prove(ref.New()); err != nil {
			t.Error(err)
		}
	}
	const m, n, k = 5, 7, 9
	whole := func(n, by int) []float32 {
		x := make([]float32, n)
		for i := range x {
			x[i] = float32(i*by%17 - 8)
		}
		return x
	}
	upload := func(x []float32) kernel.Buffer {
		b := d.Alloc(kernel.Other, kernel.F32, len(x))
		d.Upload(b, kernel.Bytes(x))
		return b
	}
	for _, trans := range []kernel.Trans{kernel.NN, kernel.NT, kernel.TN} {
		for _, accumulate := range []bool{false, true} {
			a, b, want := whole(m*k, 3), whole(k*n, 5), whole(m*n, 7)
			sum, got := upload(want), make([]float32, m*n)
			d.MatMul(trans, sum, upload(a), upload(b), m, n, k, accumulate)
			if err := d.Download(kernel.Bytes(got), sum); err != nil {
				t.Fatal(err)
			}
			ref.MatMul(trans, want, a, b, m, n, k, accumulate)
			if !slices.Equal(got, want) {
				t.Errorf("%v, accumulate=%v: %v, want %v", trans, accumulate, got, want)
			}
		}
	}
}

func TestSuits(t *testing.T) {
	c := &cublasChoice{faster: [len(trials)]bool{false, false, true}}
	for _, tc := range []struct {
		m, n, k int
		want    bool
	}{
		{0, 5000, 5000, false}, {100, 100, 100, false}, {2000, 2000, 2000, false}, {2048, 2048, 2048, true},
		{8192, 768, 3072, true},
	} {
		if got := c.suits(tc.m, tc.n, tc.k); got != tc.want {
			t.Errorf("%dx%dx%d: %v, want %v", tc.m, tc.n, tc.k, got, tc.want)
		}
	}
	if (*cublasChoice)(nil).suits(4096, 4096, 4096) {
		t.Error("suits is true without cuBLAS")
	}
}

// On an H100, a product with enough tiles for all multiprocessors isn't split, but a GPT's weight gradients are.
func TestSplit(t *testing.T) {
	for _, tc := range []struct{ tiles, k, parts int }{
		{64 * 12, 768, 1}, {6 * 3, 8192, 7}, {6 * 12, 8192, 3}, {1, 0, 1}, {1, 512, 1}, {1, 1 << 14, 32},
	} {
		part, parts := sm90a.split(tc.tiles, tc.k/sm90a.depth, 132)
		if parts != tc.parts || part*parts*sm90a.depth < tc.k {
			t.Errorf("%d tiles, k = %d: %d parts of %d panels, want %d", tc.tiles, tc.k, parts, part, tc.parts)
		}
	}
}

// Tests the kernels for compute capability 8.0 and later, and the special ones for 9.0.
func TestFast(t *testing.T) {
	for _, capability := range []string{"80", "90"} {
		t.Run(capability, func(t *testing.T) {
			t.Setenv("SHOAL_TESTDRIVER", "capability="+capability)
			kerneltest.RunFast(t, func(t *testing.T) kernel.Device { return openWith(t, Config{Fast: true, OwnKernels: true}) })
		})
	}
}

// GPUs with capability 9.0 use their own kernels if the driver can compile them. Close waits for queued work.
func TestKernelsSM90a(t *testing.T) {
	load(t)
	for version, want := range map[int]tensorKernels{11080: sm80, 12000: sm90a} {
		t.Setenv("SHOAL_TESTDRIVER", fmt.Sprintf("capability=90 version=%d", version))
		d := openWith(t, Config{Fast: true, OwnKernels: true})
		if got := d.Raw.(fastOps).kernels; got != want {
			t.Errorf("CUDA %d: kernels %+v, want %+v", version, got, want)
		}
		x := d.Alloc(kernel.Other, kernel.F32, 3)
		d.Zero(x)
		d.MatMul(kernel.NN, x.Slice(0, 1), x.Slice(1, 1), x.Slice(2, 1), 1, 1, 1, false)
		if err := d.Close(); err != nil {
			t.Error(err)
		}
	}
}
