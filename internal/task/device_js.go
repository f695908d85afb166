package task

import (
	"cmp"
	"syscall/js"

	"shoal/internal/device"
	"shoal/kernel/wasm"
)

const (
	// defaultMemory is the most that a tab or a Node process offers by default, in bytes.
	defaultMemory = 2 << 30

	maxWorkers = 24 // the limit in kernel/wasm
)

// Open starts the compute workers, and allocates all of the offered memory at once.
func (h Hardware) Open(use device.Config) (*device.Device, error) {
	d, err := wasm.New(wasm.Options{Workers: min(cmp.Or(h.Cores, AllCores()), maxWorkers),
		Bytes: cmp.Or(h.Memory, SpareMemory(1))})
	if err != nil {
		return nil, err
	}
	return device.Of(d, use)
}

// navigator returns a property of the browser's navigator object, or undefined if Node has no such object.
func navigator(property string) js.Value {
	n := js.Global().Get("navigator")
	if n.IsUndefined() {
		return n
	}
	return n.Get(property)
}

// AllCores returns the number of cores that the browser reports.
func AllCores() int {
	if n := navigator("hardwareConcurrency"); n.Type() == js.TypeNumber {
		return max(1, n.Int())
	}
	return 1
}

// SpareMemory returns how many bytes each peer offers by default when the given number of peers share this machine.
// Browsers round the machine's memory, and reveal it only in secure contexts.
func SpareMemory(peers int) int64 {
	all := int64(defaultMemory)
	if n := navigator("deviceMemory"); n.Type() == js.TypeNumber { // GiB
		all = min(all, int64(n.Float()*(1<<30)))
	}
	return all / int64(peers)
}

// memoryLimit returns 0, for no limit: a tab either gets all of its memory at the start or fails then.
func memoryLimit() int64 { return 0 }
