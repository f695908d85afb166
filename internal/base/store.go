package base

import "shoal/model"

// Store holds a base. It is safe for concurrent use.
type Store struct {
	form       Form
	read       Read
	kept       map[string]*packed
	size, held int64
}

// Load reads all tensors in order, and keeps those that fit in room bytes. read must work for as long as the Store is
// used.
func Load(tensors []model.BaseTensor, form Form, read Read, room int64) (*Store, error) {
	s := &Store{form: form, read: read, kept: map[string]*packed{}, size: form.Size(tensors...)}
	for _, t := range tensors {
		var err error
		if n := form.Size(t); s.held+n <= room {
			s.held += n
			s.kept[t.Name], err = form.pack(t, read)
		} else { // so that fetched bytes are on disk before they are needed
			err = readPieces(t, read, func(int, []float32) {})
		}
		if err != nil {
			return nil, err
		}
	}
	return s, nil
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
	return s.held
}

func (s *Store) get(t model.BaseTensor) (*packed, error) {
	if p := s.kept[t.Name]; p != nil {
		return p, nil
	}
	return s.form.pack(t, s.read)
}
