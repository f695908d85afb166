//go:build linux && !nocuda && (amd64 || arm64)

package driver

import (
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
)

// TestMissing checks that an absent library is reported as missing, not as broken, however busy the process is.
func TestMissing(t *testing.T) {
	var all sync.WaitGroup
	for g := range 4 * runtime.GOMAXPROCS(0) {
		all.Go(func() {
			for i := range 2000 {
				name := fmt.Sprintf("libnone-%d-%d.so", g, i)
				if _, err := OpenLibrary(name); err == nil || !missing(name, err) {
					t.Errorf("%s: %v", name, err)
					return
				}
			}
		})
	}
	all.Wait()
}

func TestMissingOrBroken(t *testing.T) {
	for text, want := range map[string]bool{
		"libcuda.so.1: cannot open shared object file: No such file or directory": true,
		"Error loading shared library libcuda.so.1: No such file or directory":    true, // musl
		"libother.so: cannot open shared object file: No such file or directory":  false,
		"libcuda.so.1: file too short":                                            false,
	} {
		if got := missing("libcuda.so.1", errors.New(text)); got != want {
			t.Errorf("%s: missing is %v", text, got)
		}
	}
}

// TestAdvice uses the error names from cuda.h.
func TestAdvice(t *testing.T) {
	for _, c := range []struct {
		code       int
		name, want string
	}{
		{3, "CUDA_ERROR_NOT_INITIALIZED", ""},
		{4, "CUDA_ERROR_DEINITIALIZED", "shutting down"},
		{221, "CUDA_ERROR_JIT_COMPILER_NOT_FOUND", "libnvidia-ptxjitcompiler1"},
		{223, "CUDA_ERROR_JIT_COMPILATION_DISABLED", "CUDA_DISABLE_PTX_JIT"},
	} {
		got := (&Error{Call: "cuInit", Code: c.code, Name: c.name}).Error()
		alone := fmt.Sprintf("cuInit: %s (%d)", c.name, c.code)
		if !strings.Contains(got, c.want) || (got == alone) != (c.want == "") {
			t.Errorf("%q, want %q", got, c.want)
		}
	}
}

func TestGPUWithoutDriver(t *testing.T) {
	for _, c := range []struct{ file, text, want string }{
		{"dev/nvidiactl", "", "LD_LIBRARY_PATH"},
		{"dev/dxg", "", "driver in Windows"},
		{"proc/bus/pci/devices", "0000\t80861237\t0\n0020\t10de1eb8\tb\n", "10de:1eb8"},
		{"proc/bus/pci/devices", "10de\t808610de\t0\n", ""},
	} {
		err := absent(fstest.MapFS{c.file: {Data: []byte(c.text)}})
		if !errors.Is(err, ErrNoDriver) || errors.Is(err, ErrUnreachable) != (c.want != "") ||
			!strings.Contains(err.Error(), c.want) {
			t.Errorf("%s with %q: %v, want %q", c.file, c.text, err, c.want)
		}
	}
}
