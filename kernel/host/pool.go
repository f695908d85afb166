package host

import (
	"math"
	"slices"

	"shoal/kernel/internal/arena"
)

// pool takes segments of memory from Go's heap and keeps them, so that training steps make no garbage. Buffers of any
// length and type can follow each other in a segment.
type pool struct {
	// Oldest first, so that a step that repeats the previous step's allocations gets the same addresses.
	segments []*segment
	size     int // bytes in all segments
}

type segment struct {
	arena.Arena
	data []byte
}

// block is the part of a segment that a buffer occupies.
type block struct {
	segment *segment
	span    arena.Span
}

// take allocates size bytes. If whole is set, it only uses a segment that the allocation fills completely.
func (p *pool) take(size int, whole bool) (block, bool) {
	for _, s := range p.segments {
		if whole && s.Size() != arena.RoundUp(int64(size)) {
			continue
		}
		if span, ok := s.Take(int64(size)); ok {
			return block{s, span}, true
		}
	}
	return block{}, false
}

// grow adds a segment.
func (p *pool) grow(size int) {
	data := make([]byte, arena.RoundUp(int64(size)))
	preferHugePages(data)
	p.segments = append(p.segments, &segment{arena.New(0, int64(len(data))), data})
	p.size += len(data)
}

// shrink drops empty segments until the pool has at most size bytes, or none is left to drop.
func (p *pool) shrink(size int) {
	p.segments = slices.DeleteFunc(p.segments, func(s *segment) bool {
		drop := p.size > size && s.Used() == 0
		if drop {
			p.size -= len(s.data)
		}
		return drop
	})
}

func fillNaN(s []float32) {
	nan := float32(math.NaN())
	for i := range s {
		s[i] = nan
	}
}
