//go:build unix

package cli

import (
	"errors"

	"golang.org/x/sys/unix"
)

func brokenPipe(err error) bool { return errors.Is(err, unix.EPIPE) }

// columns returns the terminal's width, or 0 if fd is not a terminal.
func columns(fd uintptr) int {
	size, err := unix.IoctlGetWinsize(int(fd), unix.TIOCGWINSZ)
	if err != nil {
		return 0
	}
	return knownWidth(int(size.Col))
}

// movesCursor is false in a background job, where the rows above the cursor may be the shell's.
func movesCursor(fd uintptr) bool {
	front, err := unix.IoctlGetInt(int(fd), unix.TIOCGPGRP)
	own, _ := unix.Getpgid(0)         // never fails for this process
	return err != nil || front == own // an error means that this terminal has no jobs of ours
}
