//go:build linux && !nocuda && (amd64 || arm64)

package driver_test

import (
	"errors"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"shoal/kernel/cuda/internal/driver"
	"shoal/kernel/cuda/testdriver"
)

// An error includes the driver's name for it and the compiler's log.
func TestLoadSaysWhatIsWrong(t *testing.T) {
	if _, err := driver.OpenLibrary(filepath.Join(testdriver.Build(t), "libcuda.so.1")); err != nil {
		t.Fatal(err)
	}
	d, err := driver.Open()
	if err != nil {
		t.Fatal(err)
	}
	dev, err := d.Device(0)
	if err != nil {
		t.Fatal(err)
	}
	c, err := d.Retain(dev)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Release(dev)
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := d.Use(c); err != nil {
		t.Fatal(err)
	}
	_, err = d.Load(".version 7.0\n.target sm_80\n.address_size 64\n.visible .entry unheard_of()\n{\n\tret;\n}\n")
	e, ok := errors.AsType[*driver.Error](err)
	if !ok || e.Call != "cuModuleLoadDataEx" || e.Code != 218 || e.Name != "CUDA_ERROR_INVALID_PTX" ||
		!strings.Contains(e.Log, "unheard_of") ||
		!strings.HasSuffix(err.Error(), "update the driver\n"+e.Log) {
		t.Errorf("Load: %v, want error 218 that names the kernel", err)
	}
}
