// Package sysinfo reports the machine's memory, cores and disk space, and how much of them this process uses.
package sysinfo

import "time"

// AssumedMemory is what Memory returns if the system doesn't report its memory.
const AssumedMemory = 4 << 30

// Memory returns the machine's memory in bytes, or this process's limit if that is lower.
func Memory() int64 {
	if n := memory(); n > 0 {
		return n
	}
	return AssumedMemory
}

// PeakRSS returns the peak resident memory of this process in bytes, or 0 if it is unknown.
func PeakRSS() int64 { return peakRSS() }

// RSS returns the current resident memory of this process in bytes, or 0 if it is unknown.
func RSS() int64 { return rss() }

// CPU returns the processor time used by all threads of this process, or 0 if it is unknown.
func CPU() time.Duration { return cpuTime() }

// ChildrenCPU returns the processor time used by child processes that have exited.
func ChildrenCPU() time.Duration { return childrenCPU() }

// FreeBytes returns the free space on the disk that holds dir. ok is false if it is unknown.
func FreeBytes(dir string) (n int64, ok bool) { return freeBytes(dir) }
