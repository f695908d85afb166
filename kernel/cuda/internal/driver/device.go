//go:build !nocuda && (linux || darwin || windows) && (amd64 || arm64)

package driver

import (
	"bytes"
	"fmt"
	"unsafe"
)

// Device is the handle of a GPU.
type Device int32

// Context is a process's state on a device. All users within a process share one context, the primary context.
type Context uintptr

// Device attributes, from CUdevice_attribute.
const (
	Multiprocessors = 16
	CapabilityMajor = 75
	CapabilityMinor = 76
)

// Version returns the newest version of CUDA that the driver supports, as 1000*major + 10*minor.
func (d *Driver) Version() (int, error) {
	var v int32
	err := d.get(driverVersion, uintptr(unsafe.Pointer(&v)))
	return int(v), err
}

// Count returns the number of devices.
func (d *Driver) Count() (int, error) {
	var n int32
	err := d.get(deviceCount, uintptr(unsafe.Pointer(&n)))
	return int(n), err
}

// Device returns the i-th device.
func (d *Driver) Device(i int) (Device, error) {
	var dev Device
	err := d.get(deviceGet, uintptr(unsafe.Pointer(&dev)), uintptr(i))
	return dev, err
}

// Name returns the device's model name.
func (d *Driver) Name(dev Device) (string, error) {
	var s [256]byte
	err := d.get(deviceName, uintptr(unsafe.Pointer(&s)), uintptr(len(s)), uintptr(dev))
	return string(bytes.TrimRight(s[:], "\x00")), err
}

// Attribute returns the value of one of the attributes above.
func (d *Driver) Attribute(dev Device, attribute int) (int, error) {
	var v int32
	err := d.get(deviceAttribute, uintptr(unsafe.Pointer(&v)), uintptr(attribute), uintptr(dev))
	return int(v), err
}

// TotalMemory returns the device's memory in bytes.
func (d *Driver) TotalMemory(dev Device) (int64, error) {
	var n uint64
	err := d.get(deviceMemory, uintptr(unsafe.Pointer(&n)), uintptr(dev))
	return int64(n), err
}

// UUID returns the device's globally unique identifier.
func (d *Driver) UUID(dev Device) (string, error) {
	var id [16]byte
	err := d.get(deviceUUID, uintptr(unsafe.Pointer(&id)), uintptr(dev))
	return fmt.Sprintf("%x-%x-%x-%x-%x", id[:4], id[4:6], id[6:8], id[8:10], id[10:]), err
}

// Retain returns the device's primary context. Each Retain needs a Release; the last Release frees everything in the
// context.
func (d *Driver) Retain(dev Device) (Context, error) {
	var c Context
	err := d.get(contextRetain, uintptr(unsafe.Pointer(&c)), uintptr(dev))
	return c, err
}

// Release gives the primary context back.
func (d *Driver) Release(dev Device) error { return d.call(contextRelease, uintptr(dev)) }

// Use makes c current on the calling OS thread.
func (d *Driver) Use(c Context) error { return d.call(contextSetCurrent, uintptr(c)) }
