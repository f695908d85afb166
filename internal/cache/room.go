package cache

import (
	"os"

	"shoal/internal/sysinfo"
)

// Room returns how many bytes the cache could hold if it evicted all that it has. It creates the folder.
func (c *Cache) Room() int64 {
	os.MkdirAll(c.folder, 0o700) // whoever uses the folder reports any error
	free, ok := sysinfo.FreeBytes(c.folder)
	if !ok {
		return c.limit
	}
	for _, it := range c.items() {
		free += it.Size
	}
	return max(0, min(c.limit, free-keepFree))
}
