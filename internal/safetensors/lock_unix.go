//go:build linux || darwin || freebsd || netbsd || openbsd

package safetensors

import (
	"os"

	"golang.org/x/sys/unix"
)

// lock marks f as being written until it is closed or the process ends. It may wait briefly for removeIfFree. Errors
// are ignored, so that writing works on file systems without locks.
func lock(f *os.File) { unix.Flock(int(f.Fd()), unix.LOCK_EX) }

func removeIfFree(path string) error {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	if unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB) != nil {
		return nil
	}
	return os.Remove(path)
}
