//go:build linux && !nocuda && (amd64 || arm64)

package cuda

import (
	"path/filepath"
	"testing"

	"shoal/internal/testing/tier"
	"shoal/kernel"
	"shoal/kernel/cuda/internal/driver"
	"shoal/kernel/cuda/testdriver"
	"shoal/kernel/kerneltest"
)

// loaded is the test driver's library. Once it has been loaded by path, the process also finds it by name.
var loaded uintptr

func load(t testing.TB) {
	t.Helper()
	if loaded != 0 {
		return
	}
	var err error
	if loaded, err = driver.OpenLibrary(filepath.Join(testdriver.Build(t), "libcuda.so.1")); err != nil {
		t.Fatal(err)
	}
}

func open(t testing.TB) *Device {
	t.Helper()
	return openWith(t, Config{})
}

func openWith(t testing.TB, c Config) *Device {
	t.Helper()
	load(t)
	d, err := Open(c)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func TestDevice(t *testing.T) {
	kerneltest.Run(t, func(t *testing.T) kernel.Device { return open(t) })
}

// A GTX 10 and a T4 give the specified bits, even if they are asked to be fast.
func TestOldGPUs(t *testing.T) {
	tier.NeedLong(t)
	for _, capability := range []string{"61", "75"} {
		t.Run(capability, func(t *testing.T) {
			t.Setenv("SHOAL_TESTDRIVER", "capability="+capability)
			kerneltest.Run(t, func(t *testing.T) kernel.Device { return openWith(t, Config{Fast: true}) })
		})
	}
}
