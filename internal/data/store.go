package data

import (
	"context"
	"fmt"

	"shoal/model"
)

// Samples is the training or held-out part of a data set in files. It is safe for concurrent use.
type Samples interface {
	// Len returns the number of samples.
	Len() int
	// Spec describes one sample.
	Spec() model.Spec
	// Read fills b with the samples at indices, reusing b's slices. It reads only the chunks that hold them.
	Read(indices []int, b *model.Batch) error
	// Chunks returns the chunks that Read needs for one sample.
	Chunks(index int) []int
	// Check verifies that all labels or token ids are in range. An error gives the file and the offset. Read checks the
	// samples that it reads in the same way, which is enough when chunks come from other peers.
	Check() error
}

// Shape holds the run's requirements for the samples.
type Shape struct {
	Image    int // images: width and height in pixels
	Channels int // "images" kind: values per pixel
	Classes  int // images: number of classes
	Context  int // tokens per sample
	Vocab    int // vocabulary size
	Width    int // tokens: bits per id in the file, 8, 16 or 32
	Eval     int // maximum number of held-out samples; 0 means none

	// If All is set, evaluation uses every sample of the held-out files, or the whole data set if there are no such
	// files. Use it to evaluate a model that was trained on other data.
	All bool
}

// Open returns a data set's training and held-out samples, which read chunks from src until ctx ends. It checks only
// the files' headers and sizes. held is nil if nothing is held out.
func Open(ctx context.Context, m *Manifest, src ChunkSource, s Shape) (train, held Samples, err error) {
	if err := m.Validate(); err != nil {
		return nil, nil, err
	}
	st := &store{ctx: ctx, manifest: m, src: src}
	if m.Kind == "mnist" || m.Kind == "images" {
		return openImages(st, s)
	}
	if m.Kind == "chat" {
		return openChats(st, s)
	}
	return openTokens(st, s)
}

// nineTenths returns how many of n samples or tokens are used for training when there is no held-out file.
func nineTenths(n int64) int64 { return n/10*9 + n%10*9/10 }

// store reads byte ranges of a data set's files from their chunks.
type store struct {
	ctx      context.Context // for all reads, because Samples.Read takes no context
	manifest *Manifest
	src      ChunkSource
}

// read fills p from a file, starting at offset.
func (s *store) read(file int, offset int64, p []byte) error {
	if size := s.manifest.Files[file].Size; offset < 0 || offset+int64(len(p)) > size {
		return s.errorf(file, "bytes %d to %d were requested, but it has %d", offset, offset+int64(len(p))-1, size)
	}
	for len(p) > 0 {
		b, err := s.src.Chunk(s.ctx, s.manifest.chunkAt(file, offset))
		if err != nil {
			return err
		}
		n := 0
		if err := guarded(func() { n = copy(p, b[offset%ChunkSize:]) }); err != nil {
			return s.errorf(file, "bytes from %d on: %w", offset, err)
		}
		p, offset = p[n:], offset+int64(n)
	}
	return nil
}

// pieces calls f with successive pieces of a file from offset to end. Every piece except the last has a multiple of 4
// bytes.
func (s *store) pieces(file int, offset, end int64, f func(offset int64, b []byte) error) error {
	buf := make([]byte, min(1<<16, max(0, end-offset)))
	for offset < end {
		b := buf[:min(int64(len(buf)), end-offset)]
		if err := s.read(file, offset, b); err != nil {
			return err
		}
		if err := f(offset, b); err != nil {
			return err
		}
		offset += int64(len(b))
	}
	return nil
}

// errorf returns an error that names the file, by its path if it is local.
func (s *store) errorf(file int, format string, args ...any) error {
	name := s.manifest.Files[file].Name
	if p, ok := s.src.(interface{ Path(file int) string }); ok {
		name = p.Path(file)
	}
	return fmt.Errorf("data: %s: "+format, append([]any{name}, args...)...)
}
