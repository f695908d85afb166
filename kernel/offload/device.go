package offload

import (
	"cmp"

	"shoal/kernel"
)

// Part is one of the two devices.
type Part interface {
	kernel.Device
	kernel.Host
}

// Device implements kernel.Device.
type Device struct {
	kernel.Checked
	gpu, host Part
	meter     kernel.Meter // covers both parts
	err       error        // the first fault of either
}

var _ Part = (*Device)(nil)

// New combines a GPU and a host device. The host's memory must be a host.Heap, as in kernel/cpu. Both must be unused,
// and closing the result closes them.
func New(gpu, host Part) *Device {
	d := &Device{gpu: gpu, host: host}
	d.Checked = kernel.Checked{Raw: ops{gpu, d}, Host: d}
	gpu.Meter().Within(&d.meter)
	host.Meter().Within(&d.meter)
	return d
}

// Name implements kernel.Device.
func (d *Device) Name() string {
	if d.gpu.Name() == d.host.Name() { // the processor has taken over
		return d.host.Name()
	}
	return d.gpu.Name() + "+" + d.host.Name()
}

// part returns the device that stores buffers of class c.
func (d *Device) part(c kernel.Class) Part {
	switch c {
	case kernel.Parameters, kernel.Gradients, kernel.Optimizer, kernel.Backups:
		return d.host
	}
	return d.gpu
}

// of returns the device that has b.
func (d *Device) of(b kernel.Buffer) Part {
	if d.host.Owns(b) {
		return d.host
	}
	return d.gpu
}

// Owns implements kernel.Host.
func (d *Device) Owns(b kernel.Buffer) bool { return d.host.Owns(b) || d.gpu.Owns(b) }

// Fail implements kernel.Host.
func (d *Device) Fail(err error) { d.err = cmp.Or(d.err, err) }

// Cancelled implements kernel.Host.
func (d *Device) Cancelled() error { return d.host.Cancelled() }

// Alloc implements kernel.Device.
func (d *Device) Alloc(c kernel.Class, t kernel.DType, n int) kernel.Buffer {
	return d.part(c).Alloc(c, t, n)
}

// Free implements kernel.Device.
func (d *Device) Free(b kernel.Buffer) { d.of(b).Free(b) }

// Trim implements kernel.Device.
func (d *Device) Trim() {
	d.gpu.Trim()
	d.host.Trim()
}

// Share implements kernel.Device.
func (d *Device) Share(t kernel.DType, x []byte) kernel.Buffer { return d.host.Share(t, x) }

// Upload implements kernel.Device.
func (d *Device) Upload(dst kernel.Buffer, src []byte) { d.of(dst).Upload(dst, src) }

// Download implements kernel.Device.
func (d *Device) Download(dst []byte, src kernel.Buffer) error {
	if d.err == nil {
		d.Fail(d.of(src).Download(dst, src))
	}
	return d.Sync()
}

// Sync implements kernel.Device.
func (d *Device) Sync() error {
	if d.err == nil {
		d.Fail(cmp.Or(d.host.Sync(), d.gpu.Sync()))
	}
	return d.err
}

// Meter implements kernel.Device. It counts both memories.
func (d *Device) Meter() *kernel.Meter { return &d.meter }

// Cancel implements kernel.Device.
func (d *Device) Cancel(err error) {
	d.host.Cancel(err)
	d.gpu.Cancel(err)
}

// Close implements kernel.Device.
func (d *Device) Close() error { return cmp.Or(d.gpu.Close(), d.host.Close()) }
