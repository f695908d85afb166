package slow

import (
	"time"

	"golang.org/x/sys/unix"
)

// cpuTime returns this thread's CPU time.
func cpuTime() time.Duration {
	var t unix.Timespec
	if unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t) != nil {
		return sinceStart()
	}
	return time.Duration(t.Nano())
}
