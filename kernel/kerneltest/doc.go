// Package kerneltest is the suite that every exact kernel.Device must pass. It checks that each op matches kernel/ref
// bit for bit on odd shapes and special values, that invalid calls become errors, and that memory is metered. RunFast
// is for devices that round some operands.
package kerneltest

import (
	"testing"

	"shoal/kernel"
)

// Run tests the devices that open makes. The suite closes them.
func Run(t *testing.T, open func(t *testing.T) kernel.Device) {
	t.Run("ops", func(t *testing.T) { runOps(t, open, 1) })
	t.Run("faults", func(t *testing.T) { runFaults(t, open) })
	t.Run("memory", func(t *testing.T) { runMemory(t, open) })
	t.Run("each", func(t *testing.T) { runEach(t, open) })
	t.Run("fingerprint", func(t *testing.T) { runFingerprint(t, open) })
}
