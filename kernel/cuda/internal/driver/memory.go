//go:build !nocuda && (linux || darwin || windows) && (amd64 || arm64)

package driver

import "unsafe"

// Address is an address in device memory.
type Address = uint64

// FreeMemory returns the device's free memory in bytes.
func (d *Driver) FreeMemory() (int64, error) {
	var free, total uint64
	err := d.get(memoryInfo, uintptr(unsafe.Pointer(&free)), uintptr(unsafe.Pointer(&total)))
	return int64(free), err
}

// Alloc allocates n bytes of device memory, aligned to 256. n must be at least 1.
func (d *Driver) Alloc(n int) (Address, error) {
	var a Address
	err := d.get(memoryAlloc, uintptr(unsafe.Pointer(&a)), uintptr(n))
	return a, err
}

// Free frees memory from Alloc. No queued work may still use it.
func (d *Driver) Free(a Address) error { return d.call(memoryFree, uintptr(a)) }

// Pinned allocates n bytes of pinned host memory, which devices can copy from and to asynchronously.
func (d *Driver) Pinned(n int) ([]byte, error) {
	var p *byte
	if err := d.get(hostAlloc, uintptr(unsafe.Pointer(&p)), uintptr(n), 0); err != nil {
		return nil, err
	}
	return unsafe.Slice(p, n), nil
}

// Unpin frees memory from Pinned.
func (d *Driver) Unpin(b []byte) error { return d.call(hostFree, uintptr(unsafe.Pointer(&b[0]))) }

// Upload queues a copy from src, which must be pinned and must not change until the copy is done.
func (d *Driver) Upload(dst Address, src []byte, s Stream) error {
	return d.call(copyToDevice, uintptr(dst), uintptr(unsafe.Pointer(&src[0])), uintptr(len(src)), uintptr(s))
}

// Download queues a copy to dst, which must be pinned.
func (d *Driver) Download(dst []byte, src Address, s Stream) error {
	return d.call(copyToHost, uintptr(unsafe.Pointer(&dst[0])), uintptr(src), uintptr(len(dst)), uintptr(s))
}

// Copy queues a copy of n bytes within the device.
func (d *Driver) Copy(dst, src Address, n int, s Stream) error {
	return d.call(copyWithin, uintptr(dst), uintptr(src), uintptr(n), uintptr(s))
}

// Fill queues an operation that sets n bytes to value.
func (d *Driver) Fill(dst Address, value byte, n int, s Stream) error {
	return d.call(setBytes, uintptr(dst), uintptr(value), uintptr(n), uintptr(s))
}
