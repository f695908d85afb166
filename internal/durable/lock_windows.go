package durable

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/windows"
)

// LockFile takes a shared or exclusive lock on f without waiting, or returns ErrLocked. Closing f releases the lock. On
// Windows a lock blocks access to the locked bytes, so we lock a byte far past the content. Windows also can't convert
// between shared and exclusive locks, so we unlock first.
func LockFile(f *os.File, exclusive bool) error {
	at := &windows.Overlapped{OffsetHigh: 1}
	how := uint32(windows.LOCKFILE_FAIL_IMMEDIATELY)
	if exclusive {
		how |= windows.LOCKFILE_EXCLUSIVE_LOCK
	}
	_ = windows.UnlockFileEx(windows.Handle(f.Fd()), 0, 1, 0, at) // there may be none
	err := windows.LockFileEx(windows.Handle(f.Fd()), how, 0, 1, 0, at)
	if errors.Is(err, windows.ERROR_LOCK_VIOLATION) {
		return ErrLocked
	}
	if err != nil {
		return fmt.Errorf("lock %s: %w", f.Name(), err)
	}
	return nil
}
