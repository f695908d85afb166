package task

import (
	"context"
	"io/fs"
	"slices"
	"time"

	"shoal/fsdp"
	"shoal/internal/data"
	"shoal/internal/dataserve"
	"shoal/internal/pretrained"
)

// As long as each chunk arrives within quickChunk, a download prefetches chunksAhead chunks. On a slower link it
// requests one at a time: parallel requests would gain little, and their replies would queue up and time out.
const (
	chunksAhead = 6
	quickChunk  = 500 * time.Millisecond
)

func (t *Task) weightsIn(folder fs.FS) (*pretrained.Weights, error) {
	return pretrained.Open(folder, t.network, pretrained.Options{Classes: t.Classes})
}

// firstIn opens the first values of the parameters that the run trains.
func (t *Task) firstIn(folder fs.FS) (*pretrained.Weights, error) {
	if t.Run.LoRA.On() {
		return pretrained.OpenAdapterWeights(folder, t.Model)
	}
	return t.weightsIn(folder)
}

// OpenWeights opens the parent's weights or its adapter, which can be read until ctx ends. If they come from other
// peers, it prefetches the ranges that this member holds in view v, and calls progress as the bytes are read.
func (t *Task) OpenWeights(ctx context.Context, v *fsdp.View,
	progress func(done, total int64)) (*pretrained.Weights, error) {
	m := t.ParentChunks.Manifest()
	f, fetched := t.ParentChunks.(*dataserve.Fetcher)
	if !fetched || v == nil {
		return t.firstIn(data.Folder(ctx, m, t.ParentChunks))
	}
	d := &download{attemptChunks: &attemptChunks{Fetcher: f}, progress: progress}
	w, err := t.firstIn(data.Folder(ctx, m, d))
	if err != nil {
		return nil, err
	}
	d.left = t.heldChunks(w, v)
	d.total = chunkBytes(m, d.left)
	return w, nil
}

// heldChunks returns the parent's chunks that the member with view v reads, in order of first use.
func (t *Task) heldChunks(w *pretrained.Weights, v *fsdp.View) (list []int) {
	seen := map[int]bool{}
	EachHeld(t.Layout(), v, func(name string, first, n int) {
		for _, i := range t.ParentChunks.Manifest().ChunksOf(w.Locate(name, first, n)) {
			if !seen[i] {
				seen[i], list = true, append(list, i)
			}
		}
	})
	return list
}

// EachHeld calls f with each piece of a tensor that the member with view v holds: n elements from element first.
func EachHeld(layout *fsdp.Layout, v *fsdp.View, f func(name string, first, n int)) {
	for _, r := range heldRanges(layout, v) {
		for _, s := range layout.Units[r.Unit].Spans {
			if first, end := max(r.Off, s.Off), min(r.Off+r.N, s.Off+s.N); first < end {
				f(s.Param.Name, first-s.Off, end-first)
			}
		}
	}
}

// heldRanges returns a member's ranges in the order that the engine initializes them: in each unit, first those that
// it owns, then those that it backs up.
func heldRanges(layout *fsdp.Layout, v *fsdp.View) []fsdp.Range {
	groups := make([][]fsdp.Range, 2*len(layout.Units))
	for i, r := range layout.Ranges {
		if v.Owner[i] == v.Rank {
			groups[2*r.Unit] = append(groups[2*r.Unit], r)
		} else if slices.Contains(v.Backups[i], v.Rank) {
			groups[2*r.Unit+1] = append(groups[2*r.Unit+1], r)
		}
	}
	return slices.Concat(groups...)
}

func chunkBytes(m *data.Manifest, chunks []int) (sum int64) {
	for _, i := range chunks {
		_, _, n := m.Place(i)
		sum += int64(n)
	}
	return sum
}

// download is a Fetcher for a single reader that knows in advance which chunks it will read.
type download struct {
	*attemptChunks
	left        []int // the chunks that have not been read yet
	ahead       int   // how many of them are requested
	done, total int64 // bytes
	progress    func(done, total int64)
}

func (d *download) Chunk(ctx context.Context, i int) ([]byte, error) {
	at := slices.Index(d.left, i)
	if at < 0 {
		return d.attemptChunks.Chunk(ctx, i)
	}
	start, before := time.Now(), d.Fetched()
	b, err := d.Fetcher.Chunk(ctx, i)
	if err != nil {
		return nil, err
	}
	if time.Since(start) > quickChunk {
		d.ahead = 0
	} else if d.Fetched()-before >= data.ChunkSize { // a cached or short chunk says nothing about the link
		d.ahead = chunksAhead
	}
	d.left, d.done = slices.Delete(d.left, at, at+1), d.done+int64(len(b))
	d.Follow(slices.Values(d.left[:min(len(d.left), d.ahead)]))
	d.progress(d.done, d.total)
	return b, nil
}
