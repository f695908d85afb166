//go:build unix

package base

import (
	"os"

	"golang.org/x/sys/unix"
)

// mapFile maps the start of a file, or returns nil.
func mapFile(f *os.File, size int64) []byte {
	b, _ := unix.Mmap(int(f.Fd()), 0, int(size), unix.PROT_READ, unix.MAP_SHARED)
	return b
}

func unmap(b []byte) {
	if b != nil {
		unix.Munmap(b)
	}
}

// readAhead asks the system to bring part of a mapped file into its page cache, without waiting.
func readAhead(mapped []byte, at, end int64) {
	const step = 128 << 10 // Linux may read no more than this for one call
	for at &^= step - 1; at < end; at += step {
		unix.Madvise(mapped[at:min(end, at+step)], unix.MADV_WILLNEED)
	}
}
