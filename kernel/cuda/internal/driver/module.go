//go:build !nocuda && (linux || darwin || windows) && (amd64 || arm64)

package driver

import (
	"bytes"
	"errors"
	"unsafe"
)

// Module is compiled code in a context.
type Module uintptr

// Function is a kernel of a Module.
type Function struct {
	handle uintptr
	shared int
}

// Compiler options, from CUjit_option.
const (
	errorLog     = 5
	errorLogSize = 6
)

// Load compiles PTX text for the current context's device. The driver caches the result on disk for the next process.
func (d *Driver) Load(ptx string) (Module, error) {
	image := append([]byte(ptx), 0)
	o := new(struct { // the driver gets pointers into this
		names  [2]int32
		values [2]uintptr
		log    [4096]byte
	})
	o.names = [2]int32{errorLog, errorLogSize}
	o.values = [2]uintptr{uintptr(unsafe.Pointer(&o.log)), uintptr(len(o.log))}
	var m Module
	err := d.get(moduleLoad, uintptr(unsafe.Pointer(&m)), uintptr(unsafe.Pointer(&image[0])), uintptr(len(o.names)),
		uintptr(unsafe.Pointer(&o.names)), uintptr(unsafe.Pointer(&o.values)))
	if e, ok := errors.AsType[*Error](err); ok {
		e.Log = string(bytes.Trim(o.log[:], "\x00\n"))
	}
	return m, err
}

// Unload frees m. None of its kernels may be queued.
func (d *Driver) Unload(m Module) error { return d.call(moduleUnload, uintptr(m)) }

// Function finds a kernel by its name.
func (d *Driver) Function(m Module, name string) (Function, error) {
	s := append([]byte(name), 0)
	var f Function
	err := d.get(moduleFunction, uintptr(unsafe.Pointer(&f.handle)), uintptr(m), uintptr(unsafe.Pointer(&s[0])))
	return f, err
}

// Sharing returns a copy of f whose launches give each block this many bytes of dynamic shared memory.
func (d *Driver) Sharing(f Function, bytes int) (Function, error) {
	const mostShared = 8 // a CUfunction_attribute
	f.shared = bytes
	return f, d.call(functionSetAttribute, f.handle, mostShared, uintptr(bytes))
}

// Launch queues kernel f on a grid of blocks (x, y, z) with the given threads per block. args has one value per kernel
// parameter, in order. A parameter narrower than 64 bits takes the low bytes.
func (d *Driver) Launch(f Function, blocks [3]int, threads int, s Stream, args ...uint64) error {
	copy(d.values[:], args) // the driver reads these before it returns
	return d.call(launchKernel, f.handle, uintptr(blocks[0]), uintptr(blocks[1]), uintptr(blocks[2]),
		uintptr(threads), 1, 1, uintptr(f.shared), uintptr(s), uintptr(unsafe.Pointer(&d.pointers)), 0)
}
