//go:build nocuda || !(linux || darwin || windows) || !(amd64 || arm64)

package cuda

import (
	"errors"

	"shoal/kernel"
)

// Device is a placeholder in builds without CUDA support.
type Device struct {
	kernel.Device
	kernel.Host
}

// ErrNoDriver means that this program was built without CUDA support.
var ErrNoDriver = errors.New("cuda: this program was built without it " +
	"(with the nocuda tag, or for a platform that has no NVIDIA driver)")

// ErrUnreachable is never returned.
var ErrUnreachable = errors.New("a GPU has no driver")

// WasFull returns false.
func (*Device) WasFull() bool { return false }

// Fast returns "".
func (*Device) Fast() string { return "" }

// Devices returns ErrNoDriver.
func Devices() ([]Info, error) { return nil, ErrNoDriver }

// Open returns ErrNoDriver.
func Open(Config) (*Device, error) { return nil, ErrNoDriver }

// Info returns the zero Info.
func (*Device) Info() Info { return Info{} }

// FreeMemory returns 0.
func (*Device) FreeMemory() int64 { return 0 }

// Prove returns ErrNoDriver.
func (*Device) Prove(kernel.Device) error { return ErrNoDriver }

// Counts returns zeros.
func (*Device) Counts() (launches, waits int) { return 0, 0 }
