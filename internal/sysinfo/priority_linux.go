package sysinfo

import (
	"errors"
	"os"
	"strconv"

	"golang.org/x/sys/unix"
)

// Linux has a priority for each thread. A new thread inherits its creator's, so this repeats until none was left.
func lowerPriority() error {
	for changed := true; changed; {
		threads, err := os.ReadDir("/proc/self/task")
		if err != nil {
			return err
		}
		changed = false
		for _, t := range threads {
			id, _ := strconv.Atoi(t.Name())
			if raw, err := unix.Getpriority(unix.PRIO_PROCESS, id); err != nil || 20-raw >= niceness {
				continue // it has ended, or is low enough
			}
			if err := unix.Setpriority(unix.PRIO_PROCESS, id, niceness); err != nil && !errors.Is(err, unix.ESRCH) {
				return err
			}
			changed = true
		}
	}
	return nil
}
