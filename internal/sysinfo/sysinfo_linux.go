package sysinfo

import (
	"math"
	"os"
	"path"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

func memory() int64 { return min(limited(installed(), "/"), addressSpace()) }

// addressSpace returns how much address space this process has left under `ulimit -v`.
func addressSpace() int64 {
	var r unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_AS, &r) != nil || r.Cur > math.MaxInt64 { // the largest value means no limit
		return math.MaxInt64
	}
	return max(1, int64(r.Cur)-statm(0))
}

// installed returns the machine's physical memory.
func installed() int64 {
	var s unix.Sysinfo_t
	if unix.Sysinfo(&s) != nil {
		return 0
	}
	return int64(uint64(s.Totalram) * uint64(s.Unit))
}

// confined reports whether this process has a memory limit below the physical memory. Exceeding it is fatal.
func confined() bool { return memory() < installed() }

// limited returns total, capped by the limits of this process's control groups, as set for a container or a batch job.
// root is the root of the file system.
func limited(total int64, root string) int64 {
	text, err := os.ReadFile(path.Join(root, "proc/self/cgroup"))
	if err != nil {
		return total
	}
	for _, line := range strings.Split(string(text), "\n") {
		fields := strings.SplitN(line, ":", 3) // hierarchy, controllers, path
		if len(fields) < 3 {
			continue
		}
		base, file := "sys/fs/cgroup", "memory.max"
		if fields[1] != "" {
			if !strings.Contains(","+fields[1]+",", ",memory,") {
				continue
			}
			base, file = "sys/fs/cgroup/memory", "memory.limit_in_bytes"
		}
		for dir := path.Clean("/" + fields[2]); ; dir = path.Dir(dir) {
			if n, err := readLimit(path.Join(root, base, dir, file)); err == nil && n > 0 {
				total = min(total, n)
			}
			if dir == "/" {
				break
			}
		}
	}
	return total
}

func readLimit(file string) (int64, error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64) // fails on "max", which means no limit
}
