//go:build !js

package shoal

import (
	"cmp"

	"shoal/internal/device"
	"shoal/internal/sysinfo"
)

// kind is the kind of peer that this program announces to the others.
const kind = "daemon"

// openDevice opens a CPU or GPU device that meets the requirements in use.
func openDevice(cfg *Config, use device.Config) (*device.Device, error) {
	use.Name, use.Cores, use.Kernel, use.Bytes = cfg.Device, cmp.Or(cfg.Cores, allCores()), cfg.Kernel, mostMemory()
	d, err := device.Open(use)
	if err != nil && cfg.Device != "" {
		err = &ConfigError{"device", err}
	}
	return d, err
}

// allCores returns the number of cores available for computing.
func allCores() int { return sysinfo.Cores() }

// spareMemory returns how many bytes each peer offers by default when the given number of peers share this machine.
func spareMemory(peers int) int64 { return sysinfo.ForTensors(peers) }

// mostMemory returns how many bytes of tensors a CPU peer can hold before the system kills it, whatever it offers. It
// returns 0 if there is no such limit.
func mostMemory() int64 { return sysinfo.MostTensors() }

// cacheByDefault is the default for Config.Cache. "" selects the system's cache folder.
const cacheByDefault = ""
