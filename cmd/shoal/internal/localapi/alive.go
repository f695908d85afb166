//go:build !windows

package localapi

import (
	"errors"
	"os"
	"syscall"
)

// alive reports whether a process with this id exists, no matter who owns it.
func alive(pid int) bool {
	p, err := os.FindProcess(pid)
	if err != nil {
		return false
	}
	defer p.Release()
	return !errors.Is(p.Signal(syscall.Signal(0)), os.ErrProcessDone)
}
