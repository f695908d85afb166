//go:build !nocuda && (amd64 || arm64)

package driver

import (
	"errors"

	"golang.org/x/sys/windows"
)

// Names of the driver's library.
var names = []string{"nvcuda.dll"}

// OpenLibrary opens a dynamic library for Symbol. It stays loaded.
func OpenLibrary(name string) (uintptr, error) {
	h, err := windows.LoadLibraryEx(name, 0, windows.LOAD_LIBRARY_SEARCH_DEFAULT_DIRS|windows.LOAD_LIBRARY_SEARCH_SYSTEM32)
	return uintptr(h), err
}

// Symbol returns the address of a library's function.
func Symbol(library uintptr, name string) (uintptr, error) {
	return windows.GetProcAddress(windows.Handle(library), name)
}

// missing reports whether OpenLibrary failed because the library is absent, as opposed to broken.
func missing(_ string, err error) bool { return errors.Is(err, windows.ERROR_MOD_NOT_FOUND) }

// FileOf returns the path of a loaded library, or "".
func FileOf(library, _ uintptr) string {
	var name [windows.MAX_LONG_PATH]uint16
	n, err := windows.GetModuleFileName(windows.Handle(library), &name[0], uint32(len(name)))
	if err != nil {
		return ""
	}
	return windows.UTF16ToString(name[:n])
}
