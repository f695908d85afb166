//go:build !(linux || darwin || freebsd || netbsd || openbsd || dragonfly || windows)

package durable

import "os"

// LockFile does nothing on systems without file locks.
func LockFile(*os.File, bool) error { return nil }
