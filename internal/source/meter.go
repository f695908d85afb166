package source

import (
	"context"
	"io"
	"os"

	"shoal/internal/work"
)

// A meter tells how far the reading of some files has come. Each counts with its size on disk, whatever it unpacks to.
// The zero meter tells nothing.
type meter struct {
	bar           *work.Bar
	before, share int64 // the bytes of the earlier files, and of the current one
}

func newMeter(ctx context.Context, what string, paths []string) meter {
	total := int64(0)
	for _, path := range paths {
		total += sizeOf(path)
	}
	return meter{bar: work.Begin(ctx, what, total)}
}

// sizeOf returns a file's size, or 0. Reading it reports any error.
func sizeOf(path string) int64 {
	if st, err := os.Stat(path); err == nil {
		return st.Size()
	}
	return 0
}

func (m *meter) next(path string) { m.before, m.share = m.before+m.share, sizeOf(path) }

// at says that the current file has been read up to offset, of size bytes.
func (m *meter) at(offset, size int64) {
	m.bar.Set(m.before + int64(float64(m.share)*float64(offset)/float64(max(1, size))))
}

func (m *meter) end() {
	m.bar.End()
	m.bar = nil
}

// reader reads the current file until ctx ends.
func (m *meter) reader(ctx context.Context, in *input) io.Reader {
	r, offset := in.from(0), int64(0)
	return readFunc(func(p []byte) (int, error) {
		if ctx.Err() != nil {
			return 0, context.Cause(ctx)
		}
		n, err := r.Read(p)
		offset += int64(n)
		m.at(offset, in.size)
		return n, err
	})
}

type readFunc func(p []byte) (int, error)

func (f readFunc) Read(p []byte) (int, error) { return f(p) }
