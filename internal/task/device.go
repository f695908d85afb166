//go:build !js

package task

import (
	"cmp"

	"shoal/internal/device"
	"shoal/internal/setting"
	"shoal/internal/sysinfo"
)

// Open opens a CPU or GPU device that meets the given requirements.
func (h Hardware) Open(use device.Config) (*device.Device, error) {
	use.Name, use.Cores, use.Kernel, use.Bytes = h.Device, cmp.Or(h.Cores, AllCores()), h.Kernel, memoryLimit()
	use.Memory = cmp.Or(use.Memory, h.Memory, SpareMemory(1))
	d, err := device.Open(use)
	if err != nil && h.Device != "" {
		err = setting.Invalid("device", err)
	}
	return d, err
}

// AllCores returns the number of cores available for computing.
func AllCores() int { return sysinfo.Cores() }

// SpareMemory returns how many bytes each peer offers by default when the given number of peers share this machine.
func SpareMemory(peers int) int64 { return sysinfo.ForTensors(peers) }

// memoryLimit returns how many bytes of tensors a CPU peer can hold before the system kills it, whatever it offers. It
// returns 0 if there is no such limit.
func memoryLimit() int64 { return sysinfo.MostTensors() }
