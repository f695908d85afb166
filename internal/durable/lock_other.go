//go:build !(linux || darwin || freebsd || netbsd || openbsd || dragonfly || windows)

package durable

import "os"

// lock does nothing on systems without file locks.
func lock(*os.File, bool) error { return nil }
