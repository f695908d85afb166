package cache

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"
)

// allocate gives f its size, and reserves the space if it can. Writing to a mapped file on a full disk is a crash.
func allocate(f *os.File, size int64) error {
	if err := unix.Fallocate(int(f.Fd()), 0, 0, size); errors.Is(err, unix.ENOSPC) || errors.Is(err, unix.EDQUOT) {
		return err
	}
	return f.Truncate(size)
}
