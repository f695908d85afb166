package base

import (
	"context"
	"io"
	"slices"

	"shoal/fsdp"
	"shoal/internal/data"
	"shoal/internal/work"
)

// In a pipeline, a peer computes only some stages. With Options.InParts, a Store keeps nothing in memory until Keep
// says which they are. One that comes from other peers is fetched only then, and only as far as it is needed.

// Chunks returns a source for the image that will soon be asked for these chunks, in this order.
type Chunks func(soon []int) data.ChunkSource

// FetchInParts is like Fetch, but fetches tensor by tensor, and only what o.Earlier lacks. With o.InParts it leaves
// that to Keep. The source's cache is all that is kept on disk.
func (s *Store) FetchInParts(ctx context.Context, m *data.Manifest, chunks Chunks, o Options) (err error) {
	s.manifest, s.fetched, s.chunks = m, true, chunks
	s.inherit(o.Earlier)
	if s.image, err = openImage(ctx, m, chunks(nil)); err != nil {
		return err
	}
	if s.begin(ctx, &o); o.InParts {
		s.parts.diskless = o.Cache == nil
		return nil
	}
	var todo []*tensor
	keep := s.fitting(o.Room)
	for _, t := range s.tensors {
		if !slices.Contains(keep, t) {
			s.set(t, nil)
		} else if t.kept == nil {
			todo = append(todo, t)
		}
	}
	return s.bring(ctx, "the base", todo, keep, func() {})
}

// inherit takes the tensors that old has in memory, if it has the same image. old may be nil.
func (s *Store) inherit(old *Store) {
	if old == nil || old.manifest.Identity.Compare(s.manifest.Identity) != "" {
		return
	}
	old.mu.Lock()
	defer old.mu.Unlock()
	for _, t := range s.tensors {
		if was := old.byName[t.Name]; was != nil && was.at == t.at && was.size == t.size {
			s.set(t, was.kept)
		}
	}
}

// parts is what Keep needs.
type parts struct {
	room     int64
	tell     work.Listener
	diskless bool // what is fetched is lost unless it stays in memory
	kept     fsdp.Duty
}

// begin leaves the room in memory to Keep, if o asks for that.
func (s *Store) begin(ctx context.Context, o *Options) {
	if o.InParts {
		s.parts, o.Room = &parts{room: o.Room, tell: work.Of(ctx)}, 0
	}
}

// usedBy reports whether any of these stages reads t.
func (t *tensor) usedBy(stages []bool) bool { return stages[t.first] || stages[t.stage] }

// PartSize returns the bytes that a member reads in each step, and those that it must have.
func (s *Store) PartSize(p fsdp.Duty) (computed, all int64) {
	for _, t := range s.tensors {
		if t.usedBy(p.Computed) {
			computed += t.room()
		}
		if t.usedBy(p.Computed) || t.usedBy(p.Spare) {
			all += t.room()
		}
	}
	return computed, all
}

// Keep implements fsdp.PartBase.
func (l *Loader) Keep(ctx context.Context, p fsdp.Duty, progressed func()) error {
	s := l.store
	if s.parts == nil || slices.Equal(p.Computed, s.parts.kept.Computed) && slices.Equal(p.Spare, s.parts.kept.Spare) {
		return nil
	}
	s.parts.kept = fsdp.Duty{}
	var computed, spare, todo []*tensor
	for _, t := range s.tensors {
		if t.usedBy(p.Computed) {
			computed = append(computed, t)
		} else if t.usedBy(p.Spare) && s.parts.diskless {
			spare = append(spare, t)
		}
	}
	keep, left := fit(computed, s.parts.room)
	spare, _ = fit(spare, left)
	keep = append(keep, spare...)
	for _, t := range s.tensors {
		switch {
		case !slices.Contains(keep, t):
			if s.set(t, nil); s.fetched && !t.had && (t.usedBy(p.Computed) || t.usedBy(p.Spare)) {
				todo = append(todo, t)
			}
		case t.kept != nil:
		case s.file != nil && s.file.mapped != nil:
			s.set(t, s.file.mapped[t.at:][:t.size])
		default:
			todo = append(todo, t)
		}
	}
	if err := s.bring(work.With(ctx, s.parts.tell), "this peer's blocks", todo, keep, progressed); err != nil {
		return err
	}
	s.parts.kept = p
	return nil
}

// bring reads tensors from the image, and leaves those of them in memory that are in keep.
func (s *Store) bring(ctx context.Context, what string, todo, keep []*tensor, progressed func()) (err error) {
	var soon []int
	var done, total int64
	for _, t := range todo {
		for i := int(t.at / data.ChunkSize); i < chunksIn(t.at+t.size); i++ {
			soon = append(soon, i)
		}
		total += t.size
	}
	if total == 0 {
		return nil
	}
	verb, image := "loading ", s.image
	if s.chunks != nil {
		verb = "fetching "
		if image, err = openImage(ctx, s.manifest, s.chunks(slices.Compact(soon))); err != nil {
			return err
		}
	}
	bar := work.Begin(ctx, verb+what, total)
	defer bar.End()
	scratch := make([]byte, data.ChunkSize)
	for _, t := range todo {
		var kept []byte
		if slices.Contains(keep, t) {
			kept = make([]byte, t.size)
		}
		for at := int64(0); at < t.size; at += data.ChunkSize {
			p := scratch[:min(data.ChunkSize, t.size-at)]
			if kept != nil {
				p = kept[at:][:len(p)]
			}
			if _, err := image.ReadAt(p, t.at+at); err != nil {
				return err
			}
			done += int64(len(p))
			bar.Set(done)
			progressed()
		}
		s.set(t, kept)
		t.had = s.parts != nil && !s.parts.diskless
	}
	return nil
}

// set replaces what is in memory of a tensor.
func (s *Store) set(t *tensor, kept []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t.kept != nil {
		s.held -= t.room()
	}
	if t.kept = kept; kept != nil {
		s.held += t.room()
	}
}

func openImage(ctx context.Context, m *data.Manifest, chunks data.ChunkSource) (io.ReaderAt, error) {
	image, err := data.Folder(ctx, m, chunks).Open(data.BaseFile)
	if err != nil {
		return nil, err
	}
	return image.(io.ReaderAt), nil
}
