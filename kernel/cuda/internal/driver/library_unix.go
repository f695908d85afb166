//go:build !nocuda && (linux || darwin) && (amd64 || arm64)

package driver

import (
	"runtime"
	"strings"
	"unsafe"

	"github.com/ebitengine/purego"
)

// Names of the driver library, most common first. The dynamic loader searches for names without a folder.
var names = []string{
	"libcuda.so.1", "/usr/lib/wsl/lib/libcuda.so.1", "/run/opengl-driver/lib/libcuda.so.1",
	"/usr/local/nvidia/lib64/libcuda.so.1", "libcuda.dylib",
}

// OpenLibrary opens a dynamic library for Symbol. It stays loaded.
func OpenLibrary(name string) (uintptr, error) {
	return onThread(func() (uintptr, error) { return purego.Dlopen(name, purego.RTLD_NOW|purego.RTLD_LOCAL) })
}

// Symbol returns the address of a library's function.
func Symbol(library uintptr, name string) (uintptr, error) {
	return onThread(func() (uintptr, error) { return purego.Dlsym(library, name) })
}

// onThread runs call on one OS thread, because the loader's error (dlerror) is thread-local.
func onThread(call func() (uintptr, error)) (uintptr, error) {
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	return call()
}

// missing reports whether OpenLibrary failed because the library is absent, as opposed to broken.
func missing(name string, err error) bool {
	return runtime.GOOS == "darwin" ||
		strings.HasPrefix(err.Error(), name+": cannot open shared object file: No such file") || // glibc
		strings.HasPrefix(err.Error(), "Error loading shared library "+name+": No such file") // musl
}

// FileOf returns the path of the library that contains function, or "".
func FileOf(_, function uintptr) string {
	find, err := Symbol(purego.RTLD_DEFAULT, "dladdr")
	if err != nil {
		return ""
	}
	var info struct {
		file   *byte
		base   uintptr
		symbol *byte
		start  uintptr
	}
	purego.SyscallN(find, function, uintptr(unsafe.Pointer(&info)))
	return text(info.file)
}
