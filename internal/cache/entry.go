package cache

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"time"

	"shoal/internal/durable"
)

const (
	tagSuffix = ".tag"
	lookEvery = 50 * time.Millisecond // while another process has the entry
	// A process that only looks at a tag locks it for a moment. One that keeps an incomplete entry for this many looks
	// is reading a damaged file that can't be removed, and may do so for hours.
	mostLooks = 20
)

// tag is the content of a complete entry's tag file. That file's modification time is the entry's last use.
type tag struct {
	Label string `json:"label"`
	Size  int64  `json:"size"`
}

func readTag(f *os.File) (t tag, complete bool) {
	return t, json.NewDecoder(io.NewSectionReader(f, 0, 1<<16)).Decode(&t) == nil
}

// Entry is an open entry. It is not evicted until it is closed, or its process ends.
type Entry struct {
	// File has the content. It is writable if the entry began as a draft. The Entry closes it.
	File *os.File
	// Draft says that File is still to be filled, and then committed.
	Draft bool

	path, label string
	tag         *os.File
	cache       *Cache // of a draft
}

// Open returns a complete entry, or nil if there is none. It doesn't wait for one that is being made.
func (c *Cache) Open(k Key) *Entry {
	if !hasFiles || c == nil {
		return nil
	}
	e, _ := open(c.path(k))
	return e
}

// open returns durable.ErrLocked if the entry is being made or removed.
func open(path string) (*Entry, error) {
	f, err := lockTag(path, os.O_RDONLY, false)
	if err != nil {
		return nil, err
	}
	e := &Entry{path: path, tag: f}
	if !e.openContent() {
		f.Close()
		return nil, os.ErrNotExist
	}
	return e, nil
}

// openContent opens e.File if it is complete, and marks the entry as used.
func (e *Entry) openContent() bool {
	t, complete := readTag(e.tag)
	if !complete {
		return false
	}
	f, err := os.Open(e.path)
	if err != nil {
		return false
	}
	if info, err := f.Stat(); err != nil || info.Size() != t.Size {
		f.Close()
		return false
	}
	e.File = f
	now := time.Now()
	os.Chtimes(e.tag.Name(), now, now) // if this fails, the entry is merely evicted early
	return true
}

// lockTag opens and locks the tag of the entry at path.
func lockTag(path string, flag int, exclusive bool) (*os.File, error) {
	f, err := os.OpenFile(path+tagSuffix, flag, 0o600)
	if err != nil {
		return nil, err
	}
	if err = durable.LockFile(f, exclusive); err == nil && !inPlace(f) {
		err = durable.ErrLocked // it was removed just now
	}
	if err != nil {
		f.Close()
		return nil, err
	}
	return f, nil
}

// inPlace reports whether f's name still leads to f.
func inPlace(f *os.File) bool {
	opened, err := f.Stat()
	named, namedErr := os.Stat(f.Name())
	return err == nil && namedErr == nil && os.SameFile(opened, named)
}

// Create returns the entry if it is complete, and otherwise a draft of it with size zero bytes. The caller fills the
// draft and commits it. label tells the user what it is.
//
// If another process is making the entry, Create waits, and says so through progress, which may be nil. It returns nil
// if the cache can't take the entry, or ctx ends.
func (c *Cache) Create(ctx context.Context, k Key, label string, size int64,
	progress func(what string, done, total int64)) *Entry {
	if !hasFiles || c == nil {
		return nil
	}
	path, waits := c.path(k), false
	for looks := 0; looks < mostLooks; {
		e, err := open(path)
		if e != nil {
			return e
		}
		if !errors.Is(err, durable.ErrLocked) {
			if e, err = c.draft(path, label, size); !errors.Is(err, durable.ErrLocked) {
				return e
			}
			looks++
		} else if !waits && progress != nil {
			waits = true
			what := "waiting for another process that makes " + label
			progress(what, 0, 0)
			defer progress(what, 1, 1)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(lookEvery):
		}
	}
	return nil
}

func (c *Cache) draft(path, label string, size int64) (*Entry, error) {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return nil, err
	}
	f, err := lockTag(path, os.O_RDWR|os.O_CREATE, true)
	if err != nil {
		return nil, err
	}
	e := &Entry{path: path, label: label, tag: f, cache: c}
	if e.openContent() { // another process was faster
		share(f)
		return e, nil
	}
	e.Draft = true
	os.Remove(path) // somebody may have mapped it, so it must not be overwritten
	if err = f.Truncate(0); err == nil {
		e.File, err = os.OpenFile(path, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
	}
	if err == nil && !e.Grow(size) {
		err = errors.New("no room")
	}
	if err != nil {
		e.Close()
		return nil, err
	}
	return e, nil
}

// Grow gives an empty draft its size, for those who don't know that when they create it. It reports whether it fits.
func (e *Entry) Grow(size int64) bool { return e.cache.makeRoom(size) && allocate(e.File, size) == nil }

// share takes a shared lock, in place of any exclusive one. Another process may be in the way, but only for a moment.
func share(tag *os.File) {
	for i := 0; i < mostLooks && errors.Is(durable.LockFile(tag, false), durable.ErrLocked); i++ {
		time.Sleep(lookEvery)
	}
}

// Commit makes a draft available to others, with the size that File has now. File and its mappings stay valid. If the
// disk fails, the entry stays a draft, and others make their own.
func (e *Entry) Commit() {
	if !hasFiles {
		return
	}
	defer share(e.tag)
	info, err := e.File.Stat()
	if err != nil || durable.Sync(e.File) != nil || !inPlace(e.File) {
		return
	}
	text, _ := json.Marshal(tag{e.label, info.Size()}) // can't fail
	_, err = e.tag.WriteAt(text, 0)
	e.Draft = err != nil
}

// Close closes the entry, and abandons it if it is a draft. Unmap File first. e may be nil, or closed already.
func (e *Entry) Close() {
	if !hasFiles || e == nil {
		return
	}
	if e.Draft {
		e.Remove()
		return
	}
	e.File.Close()
	e.tag.Close()
}

// Remove closes a damaged entry and removes it, so that it is made again. Others that have it open keep their copy.
func (e *Entry) Remove() {
	if !hasFiles || e == nil {
		return
	}
	e.File.Close()
	if inPlace(e.tag) { // otherwise it has been replaced already
		remove(e.path, e.tag)
	}
	e.tag.Close()
}

// remove removes the entry at path, and closes its tag.
func remove(path string, tag *os.File) error {
	os.Truncate(tag.Name(), 0) // in case the content can't be removed
	err := os.Remove(path)
	open := os.Remove(tag.Name()) != nil
	if tag.Close(); open { // Windows removes no open file
		os.Remove(tag.Name())
	}
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	return err
}
