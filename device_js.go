package shoal

import (
	"cmp"
	"syscall/js"

	"shoal/internal/device"
	"shoal/kernel/wasm"
)

const (
	kind           = "browser"
	cacheByDefault = noCache // there are no files

	// defaultMemory is the most that a tab or a Node process offers by default, in bytes.
	defaultMemory = 2 << 30

	maxWorkers = 24 // the limit in kernel/wasm
)

// openDevice starts the compute workers, and allocates all of the offered memory at once.
func openDevice(cfg *Config, use device.Config) (*device.Device, error) {
	d, err := wasm.New(wasm.Options{Workers: min(cmp.Or(cfg.Cores, allCores()), maxWorkers),
		Bytes: cmp.Or(cfg.Memory, spareMemory(1))})
	if err != nil {
		return nil, err
	}
	return device.Of(d, use)
}

// DefaultMemory returns the default for Config.Memory, in bytes.
func DefaultMemory() int64 { return spareMemory(1) }

// navigator returns a property of the browser's navigator object, or undefined if Node has no such object.
func navigator(property string) js.Value {
	n := js.Global().Get("navigator")
	if n.IsUndefined() {
		return n
	}
	return n.Get(property)
}

// allCores returns the number of cores that the browser reports.
func allCores() int {
	if n := navigator("hardwareConcurrency"); n.Type() == js.TypeNumber {
		return max(1, n.Int())
	}
	return 1
}

// spareMemory returns how many bytes each peer offers by default when the given number of peers share this machine.
// Browsers round the machine's memory, and reveal it only in secure contexts.
func spareMemory(peers int) int64 {
	all := int64(defaultMemory)
	if n := navigator("deviceMemory"); n.Type() == js.TypeNumber { // GiB
		all = min(all, int64(n.Float()*(1<<30)))
	}
	return all / int64(peers)
}

// mostMemory returns 0, for no limit: a tab either gets all of its memory at the start or fails then.
func mostMemory() int64 { return 0 }
