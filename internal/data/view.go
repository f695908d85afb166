package data

import (
	"cmp"
	"fmt"
	"os"
	"runtime/debug"
	"sync"
)

// A view gives access to an open file. Callers only request chunks that lie inside the file.
type view interface {
	chunk(offset int64, n int) ([]byte, error)
	forget() // drops cached data, because the file may have changed
	close() error
}

// inMemory is a view of a decompressed or memory-mapped file.
type inMemory struct {
	bytes []byte
	unmap func([]byte) error // nil unless mapped
}

func (v *inMemory) chunk(offset int64, n int) ([]byte, error) {
	return v.bytes[offset : offset+int64(n)], nil
}

func (v *inMemory) forget() {}

func (v *inMemory) close() error {
	if v.unmap == nil {
		return nil
	}
	return v.unmap(v.bytes)
}

// onDisk is a view of a file that is not mapped. It reads chunks on demand and caches some of them.
type onDisk struct {
	f     *os.File
	limit int // chunks to keep; 0 means maxKept

	mu   sync.Mutex
	kept map[int64][]byte // by offset
}

// maxKept is the number of chunks that onDisk keeps.
const maxKept = 64

func (v *onDisk) chunk(offset int64, n int) ([]byte, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if b := v.kept[offset]; b != nil {
		return b, nil
	}
	b := make([]byte, n)
	if _, err := v.f.ReadAt(b, offset); err != nil {
		return nil, err
	}
	if len(v.kept) >= cmp.Or(v.limit, maxKept) {
		for any := range v.kept {
			delete(v.kept, any)
			break
		}
	}
	if v.kept == nil {
		v.kept = map[int64][]byte{}
	}
	v.kept[offset] = b
	return b, nil
}

func (v *onDisk) forget() {
	v.mu.Lock()
	defer v.mu.Unlock()
	clear(v.kept)
}

func (v *onDisk) close() error { return nil }

// guarded calls f, which reads mapped memory. If another program has truncated the file, the read faults, and guarded
// returns that as an error.
func guarded(f func()) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		switch r := recover().(type) {
		case nil:
		case interface{ Addr() uintptr }:
			err = fmt.Errorf("it was truncated: %w", ErrChanged)
		default:
			panic(r)
		}
	}()
	f()
	return nil
}
