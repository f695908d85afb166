package task

import (
	"context"
	"iter"
	"sync/atomic"

	"shoal/fsdp"
	"shoal/internal/data"
	"shoal/internal/dataserve"
)

// Fetch opens a fetcher that gets the data set or model with the given identity from other members.
type Fetch func(ctx context.Context, id data.Identity) (*dataserve.Fetcher, error)

// fetchFiles starts fetching the run's files from other members.
func (t *Task) fetchFiles(ctx context.Context, in Inputs) error {
	f, err := in.Fetch(ctx, *in.Original)
	if err != nil {
		return err
	}
	t.Chunks, t.Manifest, t.Fetched = f, f.Manifest(), &attemptChunks{Fetcher: f}
	f.Follow(func(yield func(int) bool) { // the files' headers are read first
		for i := range t.Manifest.Leaves {
			if _, offset, _ := t.Manifest.Place(i); offset == 0 && !yield(i) {
				return
			}
		}
	})
	return nil
}

// attemptChunks is a Fetcher that stops waiting for a chunk when the current attempt ends, because the other members
// may continue without this peer's samples.
type attemptChunks struct {
	*dataserve.Fetcher
	until atomic.Pointer[context.Context] // ends with the attempt; nil before the first
}

func (a *attemptChunks) Chunk(ctx context.Context, i int) ([]byte, error) {
	if until := a.until.Load(); until != nil {
		var cancel context.CancelCauseFunc
		ctx, cancel = context.WithCancelCause(ctx)
		defer cancel(nil)
		defer context.AfterFunc(*until, func() { cancel(context.Cause(*until)) })()
	}
	return a.Fetcher.Chunk(ctx, i)
}

// BeginAttempt ties further reads of fetched data to an attempt, which ends when ctx does.
func (t *Task) BeginAttempt(ctx context.Context) {
	for _, chunks := range []*attemptChunks{t.Fetched, t.baseChunks} {
		if chunks != nil {
			chunks.until.Store(&ctx)
		}
	}
}

// UpcomingChunks yields the chunks that a rank is likely to need from the given step on, in order of use. Held-out
// chunks come last. work is the cost of a microbatch for each member (see fsdp.Deal).
func (t *Task) UpcomingChunks(step, rank int, work []int64) iter.Seq[int] {
	return func(yield func(int) bool) {
		samples := func(set fsdp.Dataset, list []int) bool {
			if n, ok := set.(*normalized); ok {
				set = n.Dataset
			}
			s, ok := set.(data.Samples)
			if !ok {
				return true
			}
			for _, i := range list {
				for _, chunk := range s.Chunks(i) {
					if !yield(chunk) {
						return false
					}
				}
			}
			return true
		}
		micro := t.Run.Train.Microbatch
		for ; step < t.Run.Train.Steps; step++ {
			order := t.Order(step)
			if _, uneven := t.Data.(data.Uneven); !uneven { // or a slight change of speed may bring any sample here
				share := fsdp.Deal(step, (len(order)+micro-1)/micro, work)[rank]
				order = order[min(len(order), share.First*micro):min(len(order), share.Last*micro)]
			}
			if !samples(t.Data, order) {
				return
			}
		}
		if t.Eval == nil {
			return
		}
		for i := range t.Eval.Len() {
			if !samples(t.Eval, []int{i}) {
				return
			}
		}
	}
}
