package dataserve

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"shoal/internal/cache"
	"shoal/internal/data"
	"shoal/internal/durable"
)

const (
	scanEvery  = 64        // chunks written between scans of the folder, which other processes share
	staleFile  = time.Hour // age at which an unfinished file is removed
	partSuffix = ".part"   // suffix of unfinished files
)

const _ = uint(cache.MaxChunk - data.ChunkSize) // the cache must know a chunk by its size

// disk caches chunks in a folder. Each file is named after its hash, so that runs and processes can share it. A file's
// modification time records its last use. When the folder exceeds its limit, the least recently used files are removed.
type disk struct {
	folder  string
	limit   int64 // bytes
	log     *slog.Logger
	release func() // lets `shoal cache clear` and other entries take the chunks; may be called twice

	mu      sync.Mutex
	known   map[data.Hash]bool // files found by the last scan or written since
	size    int64              // their total size in bytes
	written int                // chunks written since the last scan
	broken  bool               // a write has failed and was logged
}

// openDisk opens a folder, and makes it if it is missing.
func openDisk(folder string, limit int64, log *slog.Logger) (*disk, error) {
	if err := os.MkdirAll(folder, 0o700); err != nil {
		return nil, fmt.Errorf("cache: %w", err)
	}
	d := &disk{folder: folder, limit: limit, log: log}
	if err := d.scan(); err != nil {
		return nil, fmt.Errorf("cache: %w", err)
	}
	return d, nil
}

func (d *disk) path(h data.Hash) string { return filepath.Join(d.folder, h.String()) }

// has reports whether the chunk is known to be cached. It does not check the file.
func (d *disk) has(h data.Hash) bool {
	if d == nil {
		return false
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.known[h]
}

// get returns the n-byte chunk with hash h, or nil if it is missing or damaged.
func (d *disk) get(h data.Hash, n int, verify func([]byte) bool) []byte {
	if !d.has(h) {
		return nil
	}
	b, err := readFile(d.path(h), n)
	if err == nil && verify(b) {
		now := time.Now()
		os.Chtimes(d.path(h), now, now) // if this fails, the chunk is merely evicted early
		return b
	}
	if !errors.Is(err, fs.ErrNotExist) {
		d.log.Warn("removing a damaged chunk from the cache", "file", d.path(h), "err", err)
		os.Remove(d.path(h))
	}
	d.mu.Lock()
	delete(d.known, h)
	d.mu.Unlock()
	return nil
}

// readFile reads a file that should have n bytes.
func readFile(path string, n int) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b := make([]byte, n)
	_, err = io.ReadFull(f, b)
	return b, err
}

// put caches a chunk. After a write error, it logs a warning and stops writing.
func (d *disk) put(h data.Hash, b []byte) {
	if d == nil || d.has(h) {
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.broken || int64(len(b)) > d.limit {
		return
	}
	err := d.write(h, b)
	if err == nil {
		d.known[h] = true
		d.size += int64(len(b))
		if d.written++; d.written >= scanEvery || d.size > d.limit {
			err = d.scan()
		}
	}
	if err != nil {
		d.broken = true
		d.log.Warn("can't write to the cache; keeping chunks in memory only", "folder", d.folder, "err", err)
	}
}

// write creates the chunk's file atomically.
func (d *disk) write(h data.Hash, b []byte) error {
	if err := os.MkdirAll(d.folder, 0o700); err != nil { // the user may delete the cache at any time
		return err
	}
	f, err := os.CreateTemp(d.folder, h.String()[:8]+"-*"+partSuffix)
	if err != nil {
		return err
	}
	_, err = f.Write(b)
	if err = errors.Join(err, f.Close()); err == nil {
		err = durable.Rename(f.Name(), d.path(h))
	}
	if err != nil {
		os.Remove(f.Name())
		if _, there := os.Stat(d.path(h)); there == nil {
			return nil // another process was faster
		}
	}
	return err
}

// scan lists the folder and evicts chunks if it is over the limit. It leaves unrelated files alone.
func (d *disk) scan() error {
	entries, err := os.ReadDir(d.folder)
	if err != nil {
		return err
	}
	type file struct {
		hash data.Hash
		fs.FileInfo
	}
	var files []file
	d.known, d.size, d.written = map[data.Hash]bool{}, 0, 0
	for _, e := range entries {
		st, err := e.Info()
		if err != nil || !cache.IsChunk(st) {
			continue // removed in the meantime, or not ours
		}
		var h data.Hash
		if h.UnmarshalText([]byte(st.Name())) == nil {
			files = append(files, file{h, st})
			d.known[h] = true
			d.size += st.Size()
		} else if time.Since(st.ModTime()) > staleFile {
			os.Remove(filepath.Join(d.folder, st.Name()))
		}
	}
	if d.size <= d.limit {
		return nil
	}
	slices.SortFunc(files, func(a, b file) int { return a.ModTime().Compare(b.ModTime()) })
	for _, st := range files {
		if d.size <= d.limit-d.limit/8 { // leave some room, so that the next chunk doesn't trigger another scan
			break
		}
		if err := os.Remove(filepath.Join(d.folder, st.Name())); err != nil && !errors.Is(err, fs.ErrNotExist) {
			continue // another process is reading it
		}
		delete(d.known, st.hash)
		d.size -= st.Size()
	}
	return nil
}
