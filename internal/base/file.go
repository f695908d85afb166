package base

import (
	"context"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io/fs"
	"sync"

	"shoal/internal/cache"
	"shoal/internal/data"
)

// In the cache, the image is followed by the hashes of its chunks, and then by a CRC-32C of all that. Checking the CRC
// is many times faster than hashing again.

const hashSize, crcSize = len(data.Hash{}), 4

func trailerSize(size int64) int64 { return int64(chunksIn(size)*hashSize + crcSize) }

func checksum(crc uint32, p []byte) uint32 {
	return crc32.Update(crc, crc32.MakeTable(crc32.Castagnoli), p)
}

// draft is a file that is being written from its start to its end.
type draft struct {
	*cache.Entry
	end int64
	crc uint32
	err error
}

func (d *draft) write(p []byte, at int64) error {
	if d.err == nil {
		_, d.err = d.File.WriteAt(p, at)
		d.end, d.crc = at+int64(len(p)), checksum(d.crc, p)
	}
	return d.err
}

func (d *draft) commit(leaves []data.Hash) {
	var trailer []byte
	for _, h := range leaves {
		trailer = append(trailer, h[:]...)
	}
	if d.write(binary.LittleEndian.AppendUint32(trailer, checksum(d.crc, trailer)), d.end) == nil {
		d.Commit()
	}
}

// open checks an entry, and makes it s's image if it is whole and the one wanted. It removes a damaged entry, and with
// replace also one that isn't wanted.
func (s *Store) open(ctx context.Context, e *cache.Entry, want *data.Identity, replace bool, o *Options) bool {
	trailer, leaves, crc := make([]byte, trailerSize(s.size)), make([]data.Hash, chunksIn(s.size)), uint32(0)
	_, err := e.File.ReadAt(trailer, s.size)
	for i := range leaves {
		copy(leaves[i][:], trailer[i*hashSize:])
	}
	if err == nil {
		err = s.windows(ctx, e.File, "checking the cached base", func(p []byte, _ int64) error {
			crc = checksum(crc, p)
			return nil
		})
	}
	m, end := data.BaseManifest(s.size, leaves), len(trailer)-crcSize
	whole := err == nil && checksum(crc, trailer[:end]) == binary.LittleEndian.Uint32(trailer[end:])
	switch wanted := want == nil || want.Compare(m.Identity) == ""; {
	case whole && wanted:
		s.manifest = m
		return s.use(e, o.Room) == nil
	case ctx.Err() != nil, whole && !replace:
		e.Close()
	default:
		e.Remove()
	}
	return false
}

// file is an image in the cache.
type file struct {
	entry  *cache.Entry
	info   fs.FileInfo // when it was known to be whole
	mapped []byte      // nil where files can't be mapped
	closed sync.Once
}

// use makes an entry s's image, and takes care of closing it.
func (s *Store) use(e *cache.Entry, room int64) (err error) {
	f := &file{entry: e, mapped: mapFile(e.File, s.size)}
	f.info, err = e.File.Stat()
	for _, t := range s.fitting(room) {
		if f.mapped != nil {
			t.kept = f.mapped[t.at:][:t.size]
		} else if err == nil {
			t.kept = make([]byte, t.size)
			_, err = f.ReadAt(t.kept, t.at)
		}
	}
	if err != nil {
		for _, t := range s.tensors {
			t.kept = nil
		}
		f.close()
		return err
	}
	s.image, s.file, s.held = f, f, s.Kept(room)
	return nil
}

// ReadAt implements io.ReaderAt.
func (f *file) ReadAt(p []byte, at int64) (int, error) {
	n, err := f.entry.File.ReadAt(p, at)
	if err != nil {
		err = fmt.Errorf("the cached base can't be read (%w): start again, and it will be made again", err)
	}
	return n, err
}

// check returns an error if the file was written to after it had been checked. f may be nil.
func (f *file) check() error {
	if f == nil {
		return nil
	}
	now, err := f.entry.File.Stat()
	if err == nil && (now.Size() != f.info.Size() || !now.ModTime().Equal(f.info.ModTime())) {
		err = fmt.Errorf("%s was changed while it was in use: start again, and it will be made again", f.entry.File.Name())
	}
	return err
}

func (f *file) close() {
	f.closed.Do(func() {
		unmap(f.mapped)
		f.entry.Close()
	})
}
