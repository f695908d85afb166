//go:build darwin || freebsd

package sysinfo

import (
	"runtime"

	"golang.org/x/sys/unix"
)

func peakRSS() int64 {
	var r unix.Rusage
	if unix.Getrusage(unix.RUSAGE_SELF, &r) != nil {
		return 0
	}
	if runtime.GOOS == "darwin" {
		return int64(r.Maxrss) // bytes
	}
	return int64(r.Maxrss) * 1024
}
