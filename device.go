//go:build !js

package shoal

import (
	"cmp"

	"shoal/internal/device"
	"shoal/internal/sysinfo"
)

// kind is what this program tells others that it is.
const kind = "daemon"

// openDevice opens what this machine computes with.
func openDevice(cfg *Config, use device.Config) (*device.Device, error) {
	use.Name, use.Cores, use.Kernel, use.Bytes = cfg.Device, cmp.Or(cfg.Cores, allCores()), cfg.Kernel, mostMemory()
	d, err := device.Open(use)
	if err != nil && cfg.Device != "" {
		err = &ConfigError{"device", err}
	}
	return d, err
}

// allCores is how many there are to compute with.
func allCores() int { return sysinfo.Cores() }

// spareMemory is what each of so many peers on this machine offers by default, in bytes.
func spareMemory(peers int) int64 { return sysinfo.ForTensors(peers) }

// mostMemory is how many bytes of tensors a peer on the processor may have, whatever it offers: the system would end
// it. 0 means any number.
func mostMemory() int64 { return sysinfo.MostTensors() }

// cacheByDefault is Config.Cache where it says nothing: "" is the system's folder for caches.
const cacheByDefault = ""
