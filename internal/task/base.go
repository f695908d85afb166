package task

import (
	"cmp"
	"context"
	"runtime"
	"sync/atomic"

	"shoal/fsdp"
	"shoal/internal/base"
	"shoal/internal/data"
	"shoal/internal/dataserve"
	"shoal/internal/work"
)

// LoadBase loads t.Base if the run trains adapters. It keeps as much of the base as a peer that offers this much memory
// has room for, and reads the rest until ctx ends.
func (t *Task) LoadBase(ctx context.Context, memory int64) error {
	if !t.Run.LoRA.On() {
		return nil
	}
	o := base.Options{Room: t.baseRoom(memory), Cache: t.cache, Parent: t.Origin, InParts: t.Pipelined()}
	ctx = work.With(ctx, t.progress)
	files := t.ParentChunks
	if t.localBase != nil {
		files = t.localBase
	}
	if _, local := files.(*data.Local); !local {
		if t.Base.Find(ctx, t.sharedBase, o) {
			return nil
		}
		if t.sharedBase != nil {
			return t.fetchBase(ctx, o)
		}
	}
	w, err := t.weightsIn(data.Folder(ctx, files.Manifest(), files))
	if err != nil {
		return err
	}
	return t.Base.Convert(ctx, w.Read, o)
}

// tabsBase is the base that this tab has fetched last. A tab has no cache, and joins again after each pause and each
// lost connection.
var tabsBase atomic.Pointer[base.Store]

// fetchBase gets the converted base from the other members.
func (t *Task) fetchBase(ctx context.Context, o base.Options) error {
	f, err := t.fetch(ctx, *t.sharedBase)
	if err != nil {
		return err
	}
	t.baseChunks = &attemptChunks{Fetcher: f}
	chunks := func(soon []int) data.ChunkSource {
		return &download{attemptChunks: t.baseChunks, left: soon, progress: func(int64, int64) {}}
	}
	if runtime.GOOS == "js" {
		o.Earlier = tabsBase.Swap(t.Base)
	}
	if o.InParts || o.Cache == nil {
		err = t.Base.FetchInParts(ctx, f.Manifest(), chunks, o)
	} else {
		var all []int
		for i := range f.Manifest().Leaves {
			all = append(all, i)
		}
		err = t.Base.Fetch(ctx, f.Manifest(), chunks(all), o)
	}
	if err != nil || t.Base.NeedsPeers() {
		return err
	}
	if f.Close(); t.Base.Cached() { // the chunks were only kept in case the download was interrupted
		f.Forget()
	}
	return nil
}

// BaseFetcher returns what has fetched the base, or nil.
func (t *Task) BaseFetcher() *dataserve.Fetcher {
	if t.baseChunks == nil {
		return nil
	}
	return t.baseChunks.Fetcher
}

// BasePart returns the most bytes of the base that a member with one of these views reads in each step, and that one
// must have.
func (t *Task) BasePart(views ...fsdp.View) (computed, all int64) {
	if t.Base == nil || !t.Pipelined() {
		return t.Base.Size(), t.Base.Size()
	}
	for i := range views {
		c, a := t.Base.PartSize(t.Layout().DutyOf(&views[i], nil))
		computed, all = max(computed, c), max(all, a)
	}
	return computed, all
}

// unplacedBase stands for t.Base in memory formulas, until UseDevice.
func (t *Task) unplacedBase() fsdp.Base {
	if t.Base == nil {
		return nil
	}
	return t.Base.On(nil)
}

// baseRoom returns how much of a peer's memory is left for the base. It reserves space for all adapters, for a step's
// temporary buffers, and for activations.
func (t *Task) baseRoom(memory int64) int64 {
	perElement, borrowed := t.MemoryCosts()
	return memory - t.reserve(memory) - borrowed - perElement*int64(t.Layout().Parameters())
}

// processBytes is about what a peer needs besides tensors: for its connections, its caches and the garbage collector.
const processBytes = 256 << 20

// reserve returns the memory that a LoRA step needs for activations if it recomputes them and all samples are as long
// as they can be. That is seldom so, and it is limited to a quarter of the memory.
func (t *Task) reserve(memory int64) int64 {
	const headRows = 384 // of which the scores are computed at once
	m, train := t.Run.Model, t.Run.Train
	dim, hidden := int64(m.Dim), int64(cmp.Or(m.Hidden, 4*m.Dim))
	rows := int64(min(train.Microbatch, train.Batch)) * int64(m.Context)
	inputs := int64(train.Batch) * int64(m.Context) * dim * int64(m.Depth+2)
	work := max(rows*(12*dim+5*hidden), min(rows, headRows)*int64(m.Vocab))
	return min(memory/4, 4*(inputs+work)+processBytes)
}
