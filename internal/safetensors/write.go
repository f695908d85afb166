package safetensors

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime"
	"slices"
	"sync"

	"shoal/internal/durable"
)

// Writer writes a safetensors file. Until Close, the file has a temporary name that ends in ".part" and random letters.
// WriteAt is safe for concurrent use. Call Close or Abort only after all calls of WriteAt have returned.
type Writer struct {
	path   string
	at     string // the file's current path, which is temporary until it is placed
	placed bool   // also set by Abort
	f      *os.File
	data   int64 // where the data begins
	header *header

	mu      sync.Mutex
	written []span // the data written so far, ascending and merged
	err     error  // the first write error
}

// span is a byte range of the data.
type span struct{ begin, end int64 }

// Create begins a file with the given tensors and metadata (may be nil). An existing file at path stays until Close.
func Create(path string, tensors []Tensor, metadata map[string]string) (*Writer, error) {
	h, err := layOut(tensors, metadata)
	if err != nil {
		return nil, fmt.Errorf("safetensors: %s: %w", path, err)
	}
	head, err := h.encode()
	if err != nil {
		return nil, fmt.Errorf("safetensors: %s: %w", path, err)
	}
	temp := path + partMark + rand.Text()
	f, err := os.OpenFile(temp, os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o666)
	if err != nil {
		return nil, fmt.Errorf("safetensors: %w", err)
	}
	if lock(f); !there(temp) { // another process's RemoveStale got there before the lock
		f.Close()
		return nil, fmt.Errorf("safetensors: %s was removed by another process that writes here, try again", temp)
	}
	w := &Writer{path: path, at: temp, f: f, data: int64(len(head)), header: h}
	if _, err = f.Write(head); err == nil {
		err = f.Truncate(w.data + h.size)
	}
	if err != nil {
		w.Abort()
		return nil, w.failed(err)
	}
	return w, nil
}

// WriteAt writes a tensor's elements, starting at the given one. p must hold whole elements and is not retained.
// Elements may be written more than once.
func (w *Writer) WriteAt(name string, element int, p []byte) error {
	at, err := w.header.place(name, element, len(p))
	if err != nil {
		return fmt.Errorf("safetensors: write %s: %w", w.path, err)
	}
	if _, err = w.f.WriteAt(p, w.data+at); err != nil {
		err = w.failed(err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if err != nil {
		w.err = cmp.Or(w.err, err)
		return err
	}
	w.written = addSpan(w.written, span{at, at + int64(len(p))})
	return nil
}

// Move copies the data written so far to another path, possibly on another disk, and continues there. The caller must
// repeat any write that failed. If Move fails, the file stays where it was.
func (w *Writer) Move(path string) error {
	to, err := Create(path, w.header.tensors, w.header.metadata)
	if err != nil {
		return err
	}
	w.mu.Lock()
	written := w.written
	w.mu.Unlock()
	for _, s := range written {
		from := io.NewSectionReader(w.f, w.data+s.begin, s.end-s.begin)
		if _, err := io.Copy(io.NewOffsetWriter(to.f, to.data+s.begin), from); err != nil {
			to.Abort()
			return to.failed(err)
		}
	}
	w.Abort()
	w.path, w.at, w.placed, w.f, w.data, w.header = to.path, to.at, to.placed, to.f, to.data, to.header
	w.err = nil
	return nil
}

// Close syncs the file and gives it its final name. If any byte is missing or a write has failed, it removes the
// temporary file and returns an error.
func (w *Writer) Close() error {
	defer w.Abort()
	if err := w.Finish(); err != nil {
		return err
	}
	return w.Place(w.path)
}

// Finish checks that the file is complete and syncs it. It keeps its temporary name until Place.
func (w *Writer) Finish() error {
	if w.placed {
		return errors.New("safetensors: the file is already closed")
	}
	err := w.complete()
	if err == nil {
		if err = durable.Sync(w.f); err != nil {
			err = w.failed(err)
		}
	}
	return err
}

// Place renames a finished file to path. It may be called again with another path on the same disk.
func (w *Writer) Place(path string) error {
	if runtime.GOOS == "windows" { // Windows can't rename an open file; elsewhere the lock keeps RemoveStale away
		w.f.Close()
	}
	if err := durable.Place(w.at, path); err != nil {
		return w.failed(err)
	}
	w.at = path
	w.Keep()
	return nil
}

// Equals reports whether the file at path has the same bytes as this finished one.
func (w *Writer) Equals(path string) bool {
	size := w.data + w.header.size
	return durable.HasStream(path, size, func(to io.Writer) error {
		_, err := io.Copy(to, io.NewSectionReader(w.f, 0, size))
		return err
	})
}

// Keep leaves a finished file where it is, and returns its path.
func (w *Writer) Keep() string {
	w.f.Close()
	w.placed = true
	return w.at
}

// Abort removes the file, unless it was placed or kept.
func (w *Writer) Abort() {
	if w.placed {
		return
	}
	w.f.Close()
	os.Remove(w.at)
	w.placed = true
}

// complete returns an error if a write failed or data is missing.
func (w *Writer) complete() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.err != nil {
		return w.err
	}
	var gap int64 // the first byte that was not written
	if len(w.written) > 0 && w.written[0].begin == 0 {
		gap = w.written[0].end
	}
	if gap == w.header.size {
		return nil
	}
	// The gap is in the last tensor that begins at or before it. Empty tensors sort before that one.
	i, _ := slices.BinarySearch(w.header.begins, gap+1)
	t := w.header.tensors[i-1]
	return fmt.Errorf("safetensors: %s is not complete: tensor %.80q was not written from element %d on", w.path, t.Name,
		(gap-w.header.begins[i-1])/int64(t.DType.Size()))
}

// failed adds the file's name and size to err, which helps when the disk is full.
func (w *Writer) failed(err error) error {
	return fmt.Errorf("safetensors: write %s (%d bytes in all): %w", w.path, w.data+w.header.size, err)
}

// addSpan adds s to spans and joins those that touch. It changes spans.
func addSpan(spans []span, s span) []span {
	if s.begin == s.end {
		return spans
	}
	first, _ := slices.BinarySearchFunc(spans, s.begin, func(x span, begin int64) int { return cmp.Compare(x.end, begin) })
	last := first
	for last < len(spans) && spans[last].begin <= s.end {
		s = span{min(s.begin, spans[last].begin), max(s.end, spans[last].end)}
		last++
	}
	return slices.Replace(spans, first, last, s)
}
