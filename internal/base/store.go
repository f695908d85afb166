package base

import (
	"context"
	"fmt"
	"io"
	"slices"
	"sync"

	"shoal/internal/data"
	"shoal/kernel"
	"shoal/model"
)

// align is what a tensor's place in the image is a multiple of: a cache line.
const align = 64

// tensor is a tensor's place in the image.
type tensor struct {
	model.BaseTensor
	dtype    kernel.DType
	at, size int64
	first    int    // the first stage that uses it
	stage    int    // the last; none in between does
	table    bool   // it has a row for each token, and is never on a device whole
	kept     []byte // nil if it isn't in memory
	had      bool   // Keep has fetched it to the disk
}

// room returns the bytes up to the next tensor.
func (t *tensor) room() int64 { return (t.size + align - 1) &^ (align - 1) }

// lookedUp reports whether only single rows of t are ever read.
func (t *tensor) lookedUp() bool { return t.table && t.stage == 0 }

// Store holds a base. Once it is loaded, it is safe for concurrent use.
type Store struct {
	form       Form
	tensors    []*tensor // in the order of the stages, and of the image
	byName     map[string]*tensor
	size, held int64
	mu         sync.Mutex // guards held and each tensor's kept, which Keep changes between two attempts
	parts      *parts     // nil without Options.InParts

	image    io.ReaderAt    // has all tensors
	file     *file          // the image, if it is in the cache
	fetched  bool           // image asks other peers
	chunks   Chunks         // of FetchInParts, or nil
	manifest *data.Manifest // of the image
}

// New returns an empty Store for the base tensors of a built-in language model.
func New(m model.Model, form Form) *Store {
	s, stages := &Store{form: form, byName: map[string]*tensor{}}, m.Stages()
	for i, st := range stages {
		for k, b := range st.Base {
			t := s.byName[b.Name]
			if t == nil {
				t = &tensor{BaseTensor: b, at: s.size, first: i}
				t.dtype, t.size = form.of(b)
				s.tensors, s.byName[b.Name], s.size = append(s.tensors, t), t, s.size+t.room()
			}
			t.stage, t.table = i, i == 0 && k == 0 || i == len(stages)-1 && len(b.Shape) == 2
		}
	}
	return s
}

// Size returns the bytes of the whole base. s may be nil.
func (s *Store) Size() int64 {
	if s == nil {
		return 0
	}
	return s.size
}

// Held returns how many of those bytes are in memory. s may be nil.
func (s *Store) Held() int64 {
	if s == nil {
		return 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.held
}

// Fits reports whether a step finds all in memory that it reads whole.
func (s *Store) Fits() bool {
	return !slices.ContainsFunc(s.tensors, func(t *tensor) bool { return t.kept == nil && (s.fetched || !t.lookedUp()) })
}

// Multiplied returns the bytes of the tensors that a step reads whole. With this much room, s Fits.
func (s *Store) Multiplied() (n int64) {
	for _, t := range s.tensors {
		if !t.lookedUp() {
			n += t.room()
		}
	}
	return n
}

// Cached reports whether the image is a file in the cache.
func (s *Store) Cached() bool { return s.file != nil }

// NeedsPeers reports whether what isn't in memory comes from other peers.
func (s *Store) NeedsPeers() bool { return s.fetched && (s.parts != nil || s.held < s.size) }

// Kept returns how many bytes a Store with this much room keeps in memory.
func (s *Store) Kept(room int64) (n int64) {
	for _, t := range s.fitting(room) {
		n += t.room()
	}
	return n
}

func (s *Store) fitting(room int64) []*tensor {
	list, _ := fit(s.tensors, room)
	return list
}

// fit chooses the tensors to keep in memory. The head comes first, because each microbatch reads it. An embedding of
// its own comes last.
func fit(tensors []*tensor, room int64) (list []*tensor, left int64) {
	order := slices.Clone(tensors)
	slices.SortStableFunc(order, func(a, b *tensor) int { return b.stage - a.stage })
	for _, t := range order {
		if t.room() <= room {
			list, room = append(list, t), room-t.room()
		}
	}
	return list, room
}

// each calls f with the parts of p that belong to each tensor, and their offsets in it. p starts at `at` in the image.
func (s *Store) each(p []byte, at int64, f func(t *tensor, part []byte, at int64) error) error {
	for _, t := range s.tensors {
		if lo, hi := max(at, t.at), min(at+int64(len(p)), t.at+t.size); lo < hi {
			if err := f(t, p[lo-at:hi-at], lo-t.at); err != nil {
				return err
			}
		}
	}
	return nil
}

// read fills p with a tensor's bytes from `at` on. It avoids the mapping, where a cut file would be a crash.
func (s *Store) read(t *tensor, p []byte, at int64) error {
	s.mu.Lock()
	kept := t.kept
	if s.mu.Unlock(); kept != nil && s.file == nil {
		copy(p, kept[at:])
		return nil
	}
	_, err := s.image.ReadAt(p, t.at+at)
	return err
}

// Manifest describes the image. It is nil until s is loaded with Options.Parent. s may be nil.
func (s *Store) Manifest() *data.Manifest {
	if s == nil {
		return nil
	}
	return s.manifest
}

// Chunk implements data.ChunkSource for the image.
func (s *Store) Chunk(_ context.Context, i int) ([]byte, error) {
	_, at, n := s.manifest.Place(i)
	b := make([]byte, n)
	if err := s.each(b, at, s.read); err != nil {
		return nil, err
	}
	if !s.manifest.Verify(i, b) {
		return nil, fmt.Errorf("the converted base, from byte %d on: %w", at, data.ErrChanged)
	}
	return b, nil
}

// Close releases the cache's file. No device may use the base afterwards. s may be nil.
func (s *Store) Close() {
	if s != nil && s.file != nil {
		s.file.close()
	}
}

// converter is an image that is made from the model's files as it is read.
type converter struct {
	store *Store
	read  Read

	mu    sync.Mutex
	last  *tensor // the last one that had to be converted whole
	whole []byte
}

// ReadAt implements io.ReaderAt. The range must begin and end between two elements.
func (c *converter) ReadAt(p []byte, at int64) (int, error) {
	clear(p)
	return len(p), c.store.each(p, at, func(t *tensor, part []byte, at int64) error {
		if int64(len(part)) == t.size || t.dtype != kernel.I32 && !t.Transposed {
			return c.store.form.convert(part, t.BaseTensor, int(at)/t.dtype.Size(), c.read)
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.last != t {
			c.last, c.whole = nil, make([]byte, t.size)
			if err := c.store.form.convert(c.whole, t.BaseTensor, 0, c.read); err != nil {
				return err
			}
			c.last = t
		}
		if copy(part, c.whole[at:]); at+int64(len(part)) == t.size {
			c.last, c.whole = nil, nil
		}
		return nil
	})
}
