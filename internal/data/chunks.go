package data

import (
	"context"
	"fmt"
)

// Chunks returns the chunks that hold image i and its label, or nil if i is out of range.
func (m *images) Chunks(i int) []int {
	if i < 0 || i >= m.count {
		return nil
	}
	at, size := m.picture(i)
	list := m.manifest.span(nil, m.pictures, at, size)
	at, size = m.label(i)
	return m.manifest.span(list, m.labels, at, size)
}

// Chunks returns the chunks that hold sample i and the token after it, or nil if i is out of range.
func (t *tokens) Chunks(i int) []int {
	if i < 0 || i >= t.Len() {
		return nil
	}
	at := int64(i) * int64(t.context)
	have := min(t.count-at, int64(t.context)+1)
	return t.manifest.span(nil, t.file, (t.first+at)*int64(t.width), have*int64(t.width))
}

// span appends the indices of the chunks that hold n bytes at offset in a file.
func (m *Manifest) span(list []int, file int, offset, n int64) []int {
	if n <= 0 {
		return list
	}
	for i := m.chunkAt(file, offset); i <= m.chunkAt(file, offset+n-1); i++ {
		list = append(list, i)
	}
	return list
}

// CopyChunk copies chunk i from src to dst and returns its length. Unlike the source's own bytes, the copy stays valid
// if another program truncates the file.
func CopyChunk(ctx context.Context, src ChunkSource, i int, dst []byte) (n int, err error) {
	b, err := src.Chunk(ctx, i)
	if err != nil {
		return 0, err
	}
	if err := guarded(func() { n = copy(dst, b) }); err != nil {
		return 0, fmt.Errorf("data: chunk %d: %w", i, err)
	}
	return n, nil
}
