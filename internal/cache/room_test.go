package cache

import (
	"math"
	"path/filepath"
	"testing"

	"shoal/internal/sysinfo"
)

func TestRoomIsTheLimitOrTheDisk(t *testing.T) {
	dir := t.TempDir()
	if free, ok := sysinfo.FreeBytes(dir); !ok || free < 2*keepFree {
		t.Skip("the disk is nearly full, or its size is unknown")
	}
	c := &Cache{folder: filepath.Join(dir, "new"), limit: 1000}
	if room := c.Room(); room != 1000 {
		t.Errorf("room for %d bytes, with a limit of 1000", room)
	}
	c.limit = math.MaxInt64
	if room := c.Room(); room <= 1000 || room == c.limit {
		t.Errorf("room for %d bytes, without a limit", room)
	}
}
