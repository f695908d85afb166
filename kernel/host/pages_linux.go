package host

import (
	"syscall"
	"unsafe"
)

// preferHugePages asks for transparent huge pages. The rows of a large matrix lie in different small pages, so a
// product would keep missing the TLB.
func preferHugePages(data []byte) {
	const least = 4 << 20 // contains a whole huge page wherever it starts
	if len(data) >= least {
		skip := int(-uintptr(unsafe.Pointer(&data[0])) % uintptr(syscall.Getpagesize()))
		_ = syscall.Madvise(data[skip:], syscall.MADV_HUGEPAGE) // only a hint
	}
}
