package cache

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"shoal/internal/durable"
	"shoal/internal/sysinfo"
)

// An Item is something in the cache that is removed as a whole: an entry, or the fetched chunks of one folder.
type Item struct {
	Label string
	Size  int64
	Used  time.Time // zero for a draft
	InUse bool

	path   string   // without tagSuffix: the tag that its users lock
	chunks []string // their paths; nil for an entry
}

// The user may name a folder that has other files too. Only those with these names are the cache's.
var (
	entryName = regexp.MustCompile(`^[a-z0-9]+-[0-9a-f]{32}$`)
	chunkName = regexp.MustCompile(`^([0-9a-f]{64}|[0-9a-f]{8}-[0-9]+\.part)$`)
)

// MaxChunk is the size of the largest chunk, in bytes. Other programs also name files by their hashes.
const MaxChunk = 1 << 20

// IsChunk reports whether package dataserve may have written a file.
func IsChunk(f fs.FileInfo) bool {
	return f.Mode().IsRegular() && f.Size() <= MaxChunk && chunkName.MatchString(f.Name())
}

// items lists the cache, the least recently used first. It leaves InUse and the labels of entries out.
func (c *Cache) items() (list []Item) {
	dir := filepath.Join(c.folder, derived)
	files, _ := os.ReadDir(dir)
	for _, f := range files {
		name := strings.TrimSuffix(f.Name(), tagSuffix)
		it := Item{path: filepath.Join(dir, name)}
		if !f.Type().IsRegular() || !entryName.MatchString(name) || len(list) > 0 && list[len(list)-1].path == it.path {
			continue
		}
		if tag, err := os.Stat(it.path + tagSuffix); err == nil && tag.Size() > 0 {
			it.Used = tag.ModTime()
		}
		if content, err := os.Stat(it.path); err == nil {
			it.Size = content.Size()
		}
		list = append(list, it)
	}
	for _, it := range []Item{c.chunksIn(c.folder, "data"), c.chunksIn(filepath.Join(c.folder, "models"), "models")} {
		if it.chunks != nil {
			list = append(list, it)
		}
	}
	slices.SortStableFunc(list, func(a, b Item) int { return a.Used.Compare(b.Used) })
	return list
}

// chunksIn returns the chunks that package dataserve has written to a folder.
func (c *Cache) chunksIn(folder, what string) Item {
	it := Item{Label: what + " fetched from other peers", path: c.chunksTag()}
	files, _ := os.ReadDir(folder)
	for _, f := range files {
		if info, err := f.Info(); err == nil && IsChunk(info) {
			it.chunks, it.Size = append(it.chunks, filepath.Join(folder, f.Name())), it.Size+info.Size()
			if info.ModTime().After(it.Used) {
				it.Used = info.ModTime()
			}
		}
	}
	return it
}

func (c *Cache) chunksTag() string { return filepath.Join(c.folder, derived, "chunks") }

// HoldChunks keeps all fetched chunks from Clear and eviction until release is called. Package dataserve writes them,
// and keeps their folder within limit bytes. HoldChunks makes room for it to add at most size bytes.
func (c *Cache) HoldChunks(folder string, size, limit int64) (release func()) {
	if !hasFiles || c == nil {
		return func() {}
	}
	os.MkdirAll(filepath.Join(c.folder, derived), 0o700) // the next line reports any error
	tag, err := os.OpenFile(c.chunksTag()+tagSuffix, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return func() {}
	}
	share(tag)
	c.makeRoom(max(0, min(size, limit-c.chunksIn(folder, "").Size)))
	return func() { tag.Close() }
}

// evict removes an item. It returns durable.ErrLocked if that is in use.
func (it *Item) evict() error {
	os.MkdirAll(filepath.Dir(it.path), 0o700) // earlier releases made no tag for their chunks
	tag, err := lockTag(it.path, os.O_RDWR|os.O_CREATE, true)
	if err != nil {
		return err
	}
	if it.chunks == nil {
		return remove(it.path, tag)
	}
	defer tag.Close()
	for _, path := range it.chunks {
		if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	return nil
}

// makeRoom evicts what has gone unused for longest, until size more bytes fit the limit and the disk. It always evicts
// the drafts of processes that have died.
func (c *Cache) makeRoom(size int64) bool {
	list, held := c.items(), int64(0)
	for _, it := range list {
		held += it.Size
	}
	over := held + size - c.limit
	if free, ok := sysinfo.FreeBytes(c.folder); ok {
		over = max(over, size+keepFree-free)
	}
	if over > held { // evicting would be in vain
		return false
	}
	for _, it := range list {
		if (over > 0 || it.Used.IsZero()) && it.evict() == nil {
			over -= it.Size
		}
	}
	return over <= 0
}

// List returns what the cache holds, the least recently used first.
func (c *Cache) List() []Item {
	list := c.items()
	for i := range list {
		it := &list[i]
		if it.chunks == nil {
			kind, _, _ := strings.Cut(filepath.Base(it.path), "-")
			it.Label = "unfinished " + kind
		}
		if f, err := os.Open(it.path + tagSuffix); err == nil {
			if t, complete := readTag(f); complete {
				it.Label = t.Label
			}
			it.InUse = errors.Is(durable.LockFile(f, true), durable.ErrLocked)
			f.Close()
		}
	}
	return list
}

// Clear removes all that is not in use. It returns the bytes that it has freed, and the items in use.
func (c *Cache) Clear() (freed int64, kept []Item, err error) {
	for _, it := range c.List() {
		switch failed := it.evict(); {
		case failed == nil:
			freed += it.Size
		case errors.Is(failed, durable.ErrLocked):
			kept = append(kept, it)
		default:
			err = failed
		}
	}
	return freed, kept, err
}
