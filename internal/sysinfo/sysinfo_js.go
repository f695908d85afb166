package sysinfo

import "runtime"

func memory() int64 { return 0 }

func confined() bool { return false }

// rss returns the Go runtime's memory, which never shrinks in a browser. Tensors live in a separate memory.
func rss() int64 {
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.Sys)
}

func peakRSS() int64 { return rss() }
