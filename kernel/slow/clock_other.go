//go:build !linux

package slow

import "time"

// cpuTime returns the time since the program started, on systems where we don't read a thread's CPU time.
func cpuTime() time.Duration { return sinceStart() }
