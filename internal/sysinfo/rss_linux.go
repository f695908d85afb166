package sysinfo

import (
	"fmt"
	"os"
	"strconv"
	"strings"
)

func rss() int64 { return statm(1) }

// peakRSS reads VmHWM, because getrusage starts at the peak of the process that started this one.
func peakRSS() (kib int64) {
	text, _ := os.ReadFile("/proc/self/status") // without it the peak is unknown
	_, rest, _ := strings.Cut(string(text), "\nVmHWM:")
	fmt.Sscan(rest, &kib)
	return kib << 10
}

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
