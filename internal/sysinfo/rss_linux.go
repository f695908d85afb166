package sysinfo

import (
	"os"
	"strconv"
	"strings"
)

func rss() int64 { return statm(1) }

// statm returns a field of /proc/self/statm in bytes: 0 is the address space, 1 the resident memory.
func statm(kind int) int64 {
	text, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		return 0
	}
	fields := strings.Fields(string(text)) // in pages
	if len(fields) <= kind {
		return 0
	}
	pages, err := strconv.ParseInt(fields[kind], 10, 64)
	if err != nil {
		return 0
	}
	return pages * int64(os.Getpagesize())
}
