package source

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"

	"shoal/internal/data"
)

// An input is an open file: either the original on disk, or the result of converting it.
type input struct {
	data.Part
	size int64
}

// openInput opens a file on disk.
func openInput(path string) (*input, error) {
	st, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("data: %w", err)
	}
	if !st.Mode().IsRegular() { // opening a pipe could take forever
		return nil, fmt.Errorf("data: %s is not a file", path)
	}
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("data: %w", err)
	}
	return &input{data.Part{Path: path, File: f}, st.Size()}, nil
}

func (in *input) ReadAt(p []byte, offset int64) (int, error) {
	if in.File != nil {
		return in.File.ReadAt(p, offset)
	}
	return bytes.NewReader(in.Bytes).ReadAt(p, offset)
}

// from returns a reader that starts at offset.
func (in *input) from(offset int64) io.Reader { return io.NewSectionReader(in, offset, in.size-offset) }

// errorf returns an error that names the file.
func (in *input) errorf(format string, args ...any) error {
	return fmt.Errorf("data: %s: "+format, append([]any{in.Path}, args...)...)
}

// spoolMemory is how many bytes a spool keeps in memory. Larger output goes to a temporary file, which is later mapped.
const spoolMemory = 64 << 20

// A spool collects the output of a conversion.
type spool struct {
	ctx   context.Context // cancels a long conversion
	limit int             // maximum bytes in memory
	b     []byte
	f     *os.File
	n     int64
}

func newSpool(ctx context.Context) *spool { return &spool{ctx: ctx, limit: spoolMemory} }

func (s *spool) Write(p []byte) (int, error) {
	if err := s.ctx.Err(); err != nil {
		return 0, err
	}
	if s.n += int64(len(p)); s.n > data.MaxFileSize {
		return 0, fmt.Errorf("it is more than %d bytes", int64(data.MaxFileSize))
	}
	if s.f == nil && len(s.b)+len(p) <= s.limit {
		s.b = append(s.b, p...)
		return len(p), nil
	}
	if s.f == nil {
		f, err := os.CreateTemp("", "shoal-data-")
		if err != nil {
			return 0, fmt.Errorf("it needs a temporary file: %w", err)
		}
		s.f = f
		os.Remove(f.Name()) // on Unix the open file now disappears with the process, however that ends
	}
	for _, b := range [][]byte{s.b, p} {
		if _, err := s.f.Write(b); err != nil {
			return 0, fmt.Errorf("%w (the converted data needs disk space: set TMPDIR to another folder)", err)
		}
	}
	s.b = nil
	return len(p), nil
}

// input returns the spool's contents as an input. path names the original file.
func (s *spool) input(path string) *input {
	return &input{data.Part{Path: path, File: s.f, Bytes: s.b, Made: s.f != nil}, s.n}
}

// discard deletes the spool's contents.
func (s *spool) discard() {
	in := s.input("")
	in.Close()
}

// convert returns the output of write as a new input, and closes in.
func (in *input) convert(ctx context.Context, write func(w io.Writer) error) (*input, error) {
	defer in.Close()
	s := newSpool(ctx)
	if err := write(s); err != nil {
		s.discard()
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		return nil, in.errorf("%w", err)
	}
	return s.input(in.Path), nil
}

// setHeader overwrites the first bytes with b.
func (s *spool) setHeader(b []byte) error {
	if s.f != nil {
		_, err := s.f.WriteAt(b, 0)
		return err
	}
	copy(s.b, b)
	return nil
}
