//go:build !(linux || darwin || freebsd || windows)

package sysinfo

func freeBytes(string) (n int64, ok bool) { return 0, false }
