package cache

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"shoal/internal/sysinfo"
)

// An item is something in the cache that is removed as a whole.
type item struct {
	path string
	size int64
	used time.Time
}

// items lists the entries, the least recently used first.
func (c *Cache) items() (list []item) {
	dir := filepath.Join(c.folder, derived)
	files, _ := os.ReadDir(dir)
	for _, f := range files {
		name, isTag := strings.CutSuffix(f.Name(), tagSuffix)
		info, err := f.Info()
		if !isTag || err != nil {
			continue
		}
		it := item{path: filepath.Join(dir, name), used: info.ModTime()}
		if info.Size() == 0 { // a draft; unless it is locked, its process has died
			it.used = time.Time{}
		}
		if content, err := os.Stat(it.path); err == nil {
			it.size = content.Size()
		}
		list = append(list, it)
	}
	slices.SortFunc(list, func(a, b item) int { return a.used.Compare(b.used) })
	return list
}

// evict removes an item unless it is in use.
func (it item) evict() bool {
	tag, err := lockTag(it.path, os.O_RDWR, true)
	return err == nil && remove(it.path, tag) == nil
}

// makeRoom evicts what has gone unused for longest, until size more bytes fit the limit and the disk.
func (c *Cache) makeRoom(size int64) bool {
	list, held := c.items(), int64(0)
	for _, it := range list {
		held += it.size
	}
	over := held + size - c.limit
	if free, ok := sysinfo.FreeBytes(c.folder); ok {
		over = max(over, size+keepFree-free)
	}
	if over > held { // evicting would be in vain
		return false
	}
	for _, it := range list {
		if (over > 0 || it.used.IsZero()) && it.evict() {
			over -= it.size
		}
	}
	return over <= 0
}
