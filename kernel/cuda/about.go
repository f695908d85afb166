//go:build !nocuda && (linux || darwin || windows) && (amd64 || arm64)

package cuda

import "shoal/kernel/cuda/internal/driver"

// ErrNoDriver means that this machine has no NVIDIA driver. It is returned wrapped, so test for it with errors.Is.
var ErrNoDriver = driver.ErrNoDriver

// ErrUnreachable is wrapped together with ErrNoDriver if the machine seems to have a GPU.
var ErrUnreachable = driver.ErrUnreachable

// Info describes the device's GPU.
func (d *Device) Info() Info { return d.info }

// FreeMemory returns the GPU's free memory in bytes, or 0 after a fault.
func (d *Device) FreeMemory() (free int64) {
	d.do(func() (err error) {
		free, err = d.driver.FreeMemory()
		return err
	})
	return free
}

// Counts returns how many kernels, fills and copies the ops have launched so far, and how often the host has had to
// wait for results or for an idle GPU.
func (d *Device) Counts() (launches, waits int) { return d.launched, d.waits }
