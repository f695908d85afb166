//go:build linux || darwin || freebsd

package sysinfo

import "golang.org/x/sys/unix"

func freeBytes(dir string) (n int64, ok bool) {
	var s unix.Statfs_t
	if unix.Statfs(dir, &s) != nil || s.Blocks == 0 { // some network file systems report no size
		return 0, false
	}
	return int64(s.Bavail) * int64(s.Bsize), true
}
