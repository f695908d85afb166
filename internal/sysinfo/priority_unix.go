//go:build unix && !linux

package sysinfo

import "golang.org/x/sys/unix"

func lowerPriority() error {
	if now, err := unix.Getpriority(unix.PRIO_PROCESS, 0); err == nil && now >= niceness {
		return nil
	}
	return unix.Setpriority(unix.PRIO_PROCESS, 0, niceness)
}
