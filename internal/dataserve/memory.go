package dataserve

import (
	"container/list"
	"sync"

	"shoal/internal/data"
)

// memory is an LRU cache of chunks. Chunks are immutable, so a reader can keep using one after it is evicted.
type memory struct {
	limit int              // chunks
	keep  func(i int) bool // chunks that are never evicted

	mu    sync.Mutex
	order *list.List // cells, most recently used first
	cells map[int]*list.Element
}

type cell struct {
	i int
	b []byte
}

func newMemory(limit int, keep func(i int) bool) *memory {
	return &memory{limit: limit, keep: keep, order: list.New(), cells: map[int]*list.Element{}}
}

// modelMemory is the most chunks of a model's weights that are cached in memory. They are read only once.
const modelMemory = 16

// memoryFor returns the cache for a manifest's chunks. It never evicts what a newcomer needs, because this peer may be
// the only member that it knows.
func memoryFor(m *data.Manifest, limit int) *memory {
	if m.Kind == data.ModelKind {
		limit = min(limit, modelMemory)
		for i := range m.Leaves {
			if m.Common(i) {
				limit++
			}
		}
	}
	return newMemory(limit, m.Common)
}

// get returns a chunk and marks it as used. It returns nil if the chunk is not cached.
func (m *memory) get(i int) []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	e := m.cells[i]
	if e == nil {
		return nil
	}
	m.order.MoveToFront(e)
	return e.Value.(cell).b
}

// peek is like get, but does not mark the chunk as used.
func (m *memory) peek(i int) []byte {
	m.mu.Lock()
	defer m.mu.Unlock()
	if e := m.cells[i]; e != nil {
		return e.Value.(cell).b
	}
	return nil
}

// put adds a chunk. If the cache is full, it evicts the least recently used one.
func (m *memory) put(i int, b []byte) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.cells[i] != nil {
		return
	}
	m.cells[i] = m.order.PushFront(cell{i, b})
	for e := m.order.Back(); e != nil && len(m.cells) > m.limit; {
		old := e
		e = e.Prev()
		if c := old.Value.(cell); !m.keep(c.i) && c.i != i {
			m.order.Remove(old)
			delete(m.cells, c.i)
		}
	}
}
