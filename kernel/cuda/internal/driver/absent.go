//go:build !nocuda && (linux || darwin || windows) && (amd64 || arm64)

package driver

import (
	"errors"
	"io/fs"
	"strings"
)

// ErrUnreachable means that there is a GPU, but no driver for it.
var ErrUnreachable = errors.New("a GPU has no driver")

// unreachable names such a GPU, and the cure.
type unreachable string

func (e unreachable) Error() string { return string(e) }
func (unreachable) Unwrap() []error { return []error{ErrUnreachable, ErrNoDriver} }

// absent returns the error for a machine without the driver's library. Only Linux has the files that it looks at.
func absent(root fs.FS) error {
	const library = "but libcuda.so.1 isn't found: add its folder to LD_LIBRARY_PATH, or "
	if _, err := fs.Stat(root, "dev/nvidiactl"); err == nil {
		return unreachable("there is an NVIDIA GPU (/dev/nvidiactl), " + library + "install it (on Debian, libcuda1)")
	}
	if _, err := fs.Stat(root, "dev/dxg"); err == nil {
		return unreachable("Windows shares a GPU (/dev/dxg), " + library + "install its driver in Windows if it is NVIDIA's")
	}
	devices, _ := fs.ReadFile(root, "proc/bus/pci/devices")
	for line := range strings.Lines(string(devices)) {
		if f := strings.Fields(line); len(f) > 1 && strings.HasPrefix(f[1], "10de") { // the vendor, then the model
			return unreachable("there is an NVIDIA card (PCI id 10de:" + f[1][4:] + "), but no driver: " +
				"install NVIDIA's, and start any container with access to the GPU")
		}
	}
	return ErrNoDriver
}
