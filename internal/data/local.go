package data

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"

	"shoal/internal/ordered"
	"shoal/internal/work"
)

// ErrChanged is wrapped when a file has changed since it was opened.
var ErrChanged = errors.New("the file changed since the run began")

// Local is a data set in files on this machine, mapped into memory where possible. It detects changes to the files:
// before returning a chunk, it checks the file's size and modification time. If the time has changed, it verifies the
// chunk's hash again.
type Local struct {
	manifest Manifest
	files    []*localFile

	mu       sync.Mutex
	verified []bool // indexed by chunk: true if its hash matched and the file has not been modified since
}

var _ ChunkSource = (*Local)(nil)

// A Part is one file of a data set in the form in which it is hashed, served and read.
type Part struct {
	Path  string   // for messages: the path of the file, or of the file that it was made from
	File  *os.File // nil if the contents are in Bytes
	Bytes []byte
	// Made marks File as a temporary file. No other program changes it, and Close removes it.
	Made bool
}

// Close releases a part that has not been passed to NewLocal.
func (p *Part) Close() error {
	if p.File == nil {
		return nil
	}
	err := p.File.Close()
	if p.Made {
		os.Remove(p.File.Name()) // needed on Windows; elsewhere the file is already unlinked
	}
	return err
}

// localFile is an open file.
type localFile struct {
	Part
	view view
	size int64     // bytes
	time time.Time // modification time; guarded by Local.mu

	known *known // nil unless its hashes are cached
}

// watched reports whether other programs may change the file.
func (f *localFile) watched() bool { return f.File != nil && !f.Made }

// NewLocal creates a data set from parts, which must be in the order given by roles. It hashes them, but leaves
// checking their format to Open. It takes ownership of the parts, even if it returns an error.
func NewLocal(ctx context.Context, kind string, parts ...Part) (_ *Local, err error) {
	l := &Local{manifest: Manifest{Identity: Identity{Kind: kind}}}
	for _, p := range parts {
		l.files = append(l.files, &localFile{Part: p, view: &inMemory{bytes: p.Bytes}, size: int64(len(p.Bytes))})
	}
	defer func() {
		if err != nil {
			l.Close()
		}
	}()
	names, _ := roles(kind)
	if len(parts) > len(names) {
		return nil, fmt.Errorf("data: %s cannot have %d files", kind, len(parts))
	}
	for i, f := range l.files {
		if f.File != nil {
			st, err := f.File.Stat()
			if err != nil {
				return nil, fmt.Errorf("data: %w", err)
			}
			f.size, f.time = st.Size(), st.ModTime()
			f.view = openView(f.File, f.size)
		}
		if err := l.add(ctx, names[i], f); err != nil {
			return nil, fmt.Errorf("data: %s: %w", f.Path, err)
		}
	}
	l.verified = make([]bool, len(l.manifest.Leaves))
	return l, nil
}

// add hashes f on all cores, and makes it the next file of the manifest.
func (l *Local) add(ctx context.Context, name string, f *localFile) error {
	if f.size > MaxFileSize {
		return fmt.Errorf("%d bytes are too many, at most %d are allowed", f.size, int64(MaxFileSize))
	}
	m, n := &l.manifest, chunks(f.size)
	if len(m.Leaves)+n > MaxChunks {
		return fmt.Errorf("the data set has more than %d MiB", MaxChunks)
	}
	first := len(m.Leaves)
	m.Files = append(m.Files, File{Name: name, Size: f.size})
	bar := work.Begin(ctx, "hashing "+filepath.Base(f.Path), f.size)
	defer bar.End()
	var q ordered.Queue
	for i := 0; i < n && ctx.Err() == nil; i++ {
		_, offset, size := m.Place(first + i)
		if q.Go(size, func() func() error {
			h, err := f.hash(offset, size)
			return func() error {
				m.Leaves = append(m.Leaves, h)
				bar.Add(int64(size))
				return err
			}
		}) != nil {
			break
		}
	}
	if err := q.Wait(ctx.Err()); err != nil {
		return err
	}
	m.Files[len(m.Files)-1].Root = merkleRoot(m.Leaves[first:])
	return nil
}

var chunkBuffers = sync.Pool{New: func() any { return new([ChunkSize]byte) }}

// hash returns a chunk's hash. It doesn't use the view, which reads one chunk at a time.
func (f *localFile) hash(offset int64, n int) (Hash, error) {
	if f.File == nil {
		return leaf(f.Bytes[offset:][:n]), nil
	}
	b := chunkBuffers.Get().(*[ChunkSize]byte)
	defer chunkBuffers.Put(b)
	_, err := f.File.ReadAt(b[:n], offset)
	return f.known.hash(int(offset/ChunkSize), b[:n]), err
}

// Manifest describes the files as they were when opened. The caller must not modify it.
func (l *Local) Manifest() *Manifest { return &l.manifest }

// Describe records how the files were made; see Identity. Call it before the manifest is shared.
func (l *Local) Describe(reading int, tokenized bool, chat *Chat) {
	l.manifest.Reading, l.manifest.Tokenized, l.manifest.Chat = reading, tokenized, chat
}

// Path returns the path of a file in the manifest.
func (l *Local) Path(file int) string { return l.files[file].Path }

// Chunk implements ChunkSource. If a file has changed, the error names it and wraps ErrChanged.
func (l *Local) Chunk(ctx context.Context, i int) ([]byte, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	if i < 0 || i >= len(l.manifest.Leaves) {
		return nil, fmt.Errorf("data: there is no chunk %d of %d", i, len(l.manifest.Leaves))
	}
	file, offset, n := l.manifest.Place(i)
	f := l.files[file]
	verified, settled, err := l.checkFile(file, i)
	if err != nil {
		return nil, fmt.Errorf("data: %s: %w", f.Path, err)
	}
	b, err := f.view.chunk(offset, n)
	if errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("data: %s: it was truncated: %w", f.Path, ErrChanged)
	} else if err != nil {
		return nil, fmt.Errorf("data: %s: bytes from %d on: %w", f.Path, offset, err)
	}
	if verified {
		return b, nil
	}
	ok := false
	if f.known != nil {
		ok = f.known.same(int(offset/ChunkSize), b)
	} else if err := guarded(func() { ok = l.manifest.Verify(i, b) }); err != nil {
		return nil, fmt.Errorf("data: %s: bytes from %d on: %w", f.Path, offset, err)
	}
	if !ok {
		return nil, fmt.Errorf("data: %s: bytes %d to %d: %w", f.Path, offset, offset+int64(n)-1, ErrChanged)
	}
	if settled {
		l.mu.Lock()
		l.verified[i] = true
		l.mu.Unlock()
	}
	return b, nil
}

// timeGrain is the coarsest resolution of file times. Two changes within it may get the same modification time.
const timeGrain = 2 * time.Second

// checkFile looks for changes to a file. verified means that chunk i was verified after the last change. settled means
// that the modification time is old enough for any further change to alter it.
func (l *Local) checkFile(file, i int) (verified, settled bool, err error) {
	f := l.files[file]
	if !f.watched() {
		return true, true, nil // it was hashed here, and nobody else can change it
	}
	st, err := f.File.Stat()
	if err != nil {
		return false, false, err
	}
	if st.Size() != f.size {
		return false, false, fmt.Errorf("it had %d bytes and has %d: %w", f.size, st.Size(), ErrChanged)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if !st.ModTime().Equal(f.time) {
		f.time = st.ModTime()
		f.view.forget()
		first := l.manifest.chunkAt(file, 0)
		clear(l.verified[first : first+chunks(f.size)])
	}
	return l.verified[i], time.Since(f.time) > timeGrain, nil
}

// Close closes the files. No chunk may be in use.
func (l *Local) Close() error {
	var errs []error
	for _, f := range l.files {
		errs = append(errs, f.view.close(), f.Part.Close())
	}
	l.files = nil
	return errors.Join(errs...)
}
