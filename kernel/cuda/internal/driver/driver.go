//go:build !nocuda && (linux || darwin || windows) && (amd64 || arm64)

package driver

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"strings"
	"unsafe"

	"github.com/ebitengine/purego"
)

// ErrNoDriver means that this machine has no NVIDIA driver.
var ErrNoDriver = errors.New("no NVIDIA driver here (looked for " + names[0] +
	"): install it if the machine has an NVIDIA GPU")

// function identifies a library function. It is an index into Driver.address.
type function int

const (
	initialize function = iota
	errorName
	driverVersion
	deviceCount
	deviceGet
	deviceName
	deviceAttribute
	deviceMemory
	deviceUUID
	contextRetain
	contextRelease
	contextSetCurrent
	memoryInfo
	memoryAlloc
	memoryFree
	hostAlloc
	hostFree
	copyToDevice
	copyToHost
	copyWithin
	setBytes
	streamCreate
	streamDestroy
	streamWait
	eventCreate
	eventDestroy
	eventRecord
	eventSynchronize
	moduleLoad
	moduleUnload
	moduleFunction
	functionSetAttribute
	launchKernel
	functions // how many there are
)

var symbols = [functions]string{
	initialize:           "cuInit",
	errorName:            "cuGetErrorName",
	driverVersion:        "cuDriverGetVersion",
	deviceCount:          "cuDeviceGetCount",
	deviceGet:            "cuDeviceGet",
	deviceName:           "cuDeviceGetName",
	deviceAttribute:      "cuDeviceGetAttribute",
	deviceMemory:         "cuDeviceTotalMem_v2",
	deviceUUID:           "cuDeviceGetUuid_v2",
	contextRetain:        "cuDevicePrimaryCtxRetain",
	contextRelease:       "cuDevicePrimaryCtxRelease_v2",
	contextSetCurrent:    "cuCtxSetCurrent",
	memoryInfo:           "cuMemGetInfo_v2",
	memoryAlloc:          "cuMemAlloc_v2",
	memoryFree:           "cuMemFree_v2",
	hostAlloc:            "cuMemHostAlloc",
	hostFree:             "cuMemFreeHost",
	copyToDevice:         "cuMemcpyHtoDAsync_v2",
	copyToHost:           "cuMemcpyDtoHAsync_v2",
	copyWithin:           "cuMemcpyDtoDAsync_v2",
	setBytes:             "cuMemsetD8Async",
	streamCreate:         "cuStreamCreate",
	streamDestroy:        "cuStreamDestroy_v2",
	streamWait:           "cuStreamWaitEvent",
	eventCreate:          "cuEventCreate",
	eventDestroy:         "cuEventDestroy_v2",
	eventRecord:          "cuEventRecord",
	eventSynchronize:     "cuEventSynchronize",
	moduleLoad:           "cuModuleLoadDataEx",
	moduleUnload:         "cuModuleUnload",
	moduleFunction:       "cuModuleGetFunction",
	functionSetAttribute: "cuFuncSetAttribute",
	launchKernel:         "cuLaunchKernel",
}

// older has fallback symbols for drivers before version 470, where all MIG instances of a GPU share one UUID.
var older = map[function]string{deviceUUID: "cuDeviceGetUuid"}

// Driver is the open library. It is not safe for concurrent use, but each goroutine may open its own.
type Driver struct {
	Library string // path of the library
	address [functions]uintptr

	// Arguments are stored here, because passing them to purego would otherwise allocate on every call.
	frame    [11]uintptr
	values   [mostArguments]uint64 // a kernel's arguments
	pointers [mostArguments]*uint64
}

// mostArguments is how many parameters a kernel may have.
const mostArguments = 24

// Open loads the library and starts it, or returns ErrNoDriver.
func Open() (*Driver, error) {
	var broken error
	for _, name := range names {
		library, err := OpenLibrary(name)
		if err != nil {
			if broken == nil && !missing(name, err) {
				broken = fmt.Errorf("the NVIDIA driver can't be loaded (%w): install it again", err)
			}
			continue
		}
		d := &Driver{}
		for i := range d.values {
			d.pointers[i] = &d.values[i]
		}
		for f, symbol := range symbols {
			d.address[f], err = Symbol(library, symbol)
			if before := older[function(f)]; err != nil && before != "" {
				d.address[f], err = Symbol(library, before)
			}
			if err != nil {
				return nil, fmt.Errorf("the NVIDIA driver (%s) has no %s: update it to version 450 or later", name, symbol)
			}
		}
		d.Library = cmp.Or(FileOf(library, d.address[initialize]), name)
		if err := d.call(initialize, 0); err != nil {
			return nil, err
		}
		return d, nil
	}
	return nil, cmp.Or(broken, absent(os.DirFS("/")))
}

// call calls f. An error may come from this call or from work queued earlier.
func (d *Driver) call(f function, args ...uintptr) error {
	n := copy(d.frame[:], args)
	result, _, _ := purego.SyscallN(d.address[f], d.frame[:n]...)
	if code := int32(result); code != 0 {
		return &Error{Call: strings.TrimSuffix(symbols[f], "_v2"), Code: int(code), Name: d.nameOf(code)}
	}
	return nil
}

// get is like call, but arguments may point to Go memory. Pointers converted in the argument list stay valid.
//
//go:uintptrescapes
func (d *Driver) get(f function, args ...uintptr) error { return d.call(f, args...) }

// nameOf returns the driver's own name for an error.
func (d *Driver) nameOf(code int32) string {
	var name *byte
	purego.SyscallN(d.address[errorName], uintptr(code), uintptr(unsafe.Pointer(&name)))
	return cmp.Or(text(name), "an error that this driver has no name for")
}

// text returns the C string at p, or "" if p is nil.
func text(p *byte) string {
	n := 0
	for p != nil && *(*byte)(unsafe.Add(unsafe.Pointer(p), n)) != 0 {
		n++
	}
	return string(unsafe.Slice(p, n))
}
