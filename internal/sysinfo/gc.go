package sysinfo

import (
	"runtime"
	"runtime/debug"
	"runtime/metrics"
)

// LimitGarbage adjusts the garbage collector after each of its cycles, for the life of the process. By default, Go lets
// garbage grow as large as the live heap, to pay for scanning that heap. But tensors have no pointers to scan, so
// doubling their memory buys nothing.
func LimitGarbage() {
	s := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/total:bytes"}}
	metrics.Read(s)
	debug.SetGCPercent(gcPercent(s[0].Value.Uint64(), s[1].Value.Uint64()))
	runtime.AddCleanup(new(*byte), func(struct{}) { LimitGarbage() }, struct{}{}) // runs after the next GC cycle
}

// gcPercent returns the GOGC value to use, given the size of the live heap and how many bytes the collector must scan.
func gcPercent(live, scanned uint64) int {
	const leastBytes, leastPercent = 32 << 20, 3
	return int(min(100, max(leastPercent, 100*(leastBytes+scanned)/max(live, 1))))
}
