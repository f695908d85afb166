//go:build !nocuda && (linux || darwin || windows) && (amd64 || arm64)

package cuda

import (
	"cmp"
	"fmt"

	"shoal/kernel/cuda/internal/driver"
)

// Devices lists the GPUs, or returns why there are none.
func Devices() ([]Info, error) {
	d, err := driver.Open()
	if err != nil {
		return nil, fmt.Errorf("cuda: %w", err)
	}
	n, err := d.Count()
	if err != nil {
		return nil, fmt.Errorf("cuda: %w", err)
	}
	infos := make([]Info, n)
	for i := range infos {
		if _, infos[i], err = describe(d, i); err != nil {
			return nil, fmt.Errorf("cuda: GPU %d: %w", i, err)
		}
	}
	return infos, nil
}

func describe(d *driver.Driver, index int) (driver.Device, Info, error) {
	dev, err := d.Device(index)
	if err != nil {
		return 0, Info{}, err
	}
	name, err1 := d.Name(dev)
	major, err2 := d.Attribute(dev, driver.CapabilityMajor)
	minor, err3 := d.Attribute(dev, driver.CapabilityMinor)
	processors, err4 := d.Attribute(dev, driver.Multiprocessors)
	memory, err5 := d.TotalMemory(dev)
	version, err6 := d.Version()
	id, err7 := d.UUID(dev)
	return dev, Info{Name: name, UUID: id, Capability: 10*major + minor, Multiprocessors: processors, Memory: memory,
		Driver: version, Library: d.Library}, cmp.Or(err1, err2, err3, err4, err5, err6, err7)
}
