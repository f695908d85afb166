package main

import (
	"testing"

	"shoal/kernel"
	"shoal/kernel/cuda"
	"shoal/kernel/kerneltest"
)

// onGPU opens this machine's GPU, or skips the test. The tests in kernel/cuda use an emulated driver instead.
func onGPU(t *testing.T, c cuda.Config) func(t *testing.T) kernel.Device {
	if _, err := cuda.Devices(); err != nil {
		t.Skip(err)
	}
	first, err := cuda.Open(c) // keeps the context alive, because creating one is slow
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := first.Close(); err != nil {
			t.Error(err)
		}
	})
	return func(t *testing.T) kernel.Device {
		d, err := cuda.Open(c)
		if err != nil {
			t.Fatal(err)
		}
		return d
	}
}

// TestExact: each op gives the bits of kernel/ref.
func TestExact(t *testing.T) { kerneltest.Run(t, onGPU(t, cuda.Config{})) }

// TestFast: products and attention stay within bf16 error bounds, with Shoal's kernels and with the fastest available.
func TestFast(t *testing.T) {
	t.Run("own", func(t *testing.T) { kerneltest.RunFast(t, onGPU(t, cuda.Config{Fast: true, OwnKernels: true})) })
	t.Run("any", func(t *testing.T) { kerneltest.RunFast(t, onGPU(t, cuda.Config{Fast: true})) })
}
