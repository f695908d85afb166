package base

import (
	"context"
	"fmt"
	"io"
	"strings"

	"shoal/internal/cache"
	"shoal/internal/data"
	"shoal/internal/ordered"
	"shoal/internal/work"
)

// window is the number of bytes of the image that are made, fetched or checked at once.
const window = 16 * data.ChunkSize

// Options say where a Store is kept.
type Options struct {
	Room   int64        // bytes that may be in memory
	Cache  *cache.Cache // may be nil
	Parent *data.Parent // the model whose weights these are; nil if it is neither cached nor served

	InParts bool   // see part.go; not for Fetch
	Earlier *Store // for FetchInParts: one that it has loaded before, even in part; may be nil
}

// key names the image in the cache. What other peers have sent is kept apart, because nobody here has checked that it
// is the parent's. So it can't get into a run that starts from this machine's files.
func (s *Store) key(o *Options, fetched bool) cache.Key {
	var id strings.Builder
	fmt.Fprintln(&id, data.BaseFile, s.form, fetched)
	for _, f := range o.Parent.Weights() {
		fmt.Fprintln(&id, f.Name, f.Size, f.Root)
	}
	for _, t := range s.tensors {
		fmt.Fprintln(&id, t.Name, t.Shape, t.dtype, t.Transposed)
	}
	return cache.Key{Kind: "base", ID: id.String()}
}

// Convert loads the base from the cache, or else from the model's files. read must work for as long as s is used.
func (s *Store) Convert(ctx context.Context, read Read, o Options) error {
	s.begin(ctx, &o)
	return s.load(ctx, &converter{store: s, read: read}, nil, &o)
}

// Accepts reports whether id can be the identity of s's image.
func (s *Store) Accepts(id data.Identity) bool {
	_, err := id.Chunks()
	return err == nil && id.Kind == data.BaseKind && id.Files[0].Size == s.size
}

// Fetch loads the image that m describes from chunks, which must work for as long as s.NeedsPeers. s must accept m.
func (s *Store) Fetch(ctx context.Context, m *data.Manifest, chunks data.ChunkSource, o Options) error {
	image, err := openImage(ctx, m, chunks)
	if err != nil {
		return err
	}
	return s.load(ctx, image, m, &o)
}

// Find loads an image that is in the cache, and reports whether there is one. want, unless nil, says which.
func (s *Store) Find(ctx context.Context, want *data.Identity, o Options) bool {
	s.begin(ctx, &o)
	for _, fetched := range []bool{false, true} {
		if e := o.Cache.Open(s.key(&o, fetched)); e != nil && s.open(ctx, e, want, fetched, &o) {
			return true
		}
	}
	return false
}

// InCache reports whether Find has an image to check.
func (s *Store) InCache(c *cache.Cache, parent *data.Parent) bool {
	for _, fetched := range []bool{false, true} {
		if e := c.Open(s.key(&Options{Parent: parent}, fetched)); e != nil {
			e.Close()
			return true
		}
	}
	return false
}

// load copies an image into the cache, or else into memory. m describes it if it comes from other peers.
func (s *Store) load(ctx context.Context, image io.ReaderAt, m *data.Manifest, o *Options) error {
	var want *data.Identity
	if m != nil {
		want = &m.Identity
	}
	for try := 0; try < 2 && o.Parent != nil; try++ { // the first may find a damaged entry, and remove it
		label := fmt.Sprintf("base %.100s as %s", o.Parent.Name, s.form)
		e := o.Cache.Create(ctx, s.key(o, m != nil), label, s.size+trailerSize(s.size), work.Of(ctx))
		if e == nil {
			break
		}
		if !e.Draft {
			if s.open(ctx, e, want, true, o) {
				return nil
			}
			continue
		}
		draft := &draft{Entry: e}
		if err := s.copy(ctx, image, m, o, draft.write); draft.err == nil && err != nil {
			e.Close()
			return err
		}
		if draft.commit(s.manifest.Leaves); draft.err == nil {
			return s.use(e, o.Room)
		}
		e.Close()
		break
	}
	s.image, s.fetched, s.held = image, m != nil, s.Kept(o.Room)
	for _, t := range s.fitting(o.Room) {
		t.kept = make([]byte, t.size)
	}
	return s.copy(ctx, image, m, o, func(p []byte, at int64) error {
		return s.each(p, at, func(t *tensor, part []byte, at int64) error {
			if t.kept != nil {
				copy(t.kept[at:], part)
			}
			return nil
		})
	})
}

// copy passes all of an image to write, in order. It sets s.manifest: to m, or else from the image's hashes.
func (s *Store) copy(ctx context.Context, image io.ReaderAt, m *data.Manifest, o *Options,
	write func(p []byte, at int64) error) error {
	what, hashes := fmt.Sprintf("converting the base to %s", s.form), m == nil && o.Parent != nil
	if m != nil {
		what = "fetching the base"
	} else if !hashes {
		what = "loading the model"
	}
	var leaves []data.Hash
	err := s.windows(ctx, image, what, func(p []byte, at int64) error {
		if hashes {
			first := len(leaves)
			leaves = append(leaves, make([]data.Hash, chunksIn(int64(len(p))))...)
			_ = ordered.Each(len(leaves)-first, func(i int) error {
				leaves[first+i] = data.HashChunk(p[i*data.ChunkSize : min(len(p), (i+1)*data.ChunkSize)])
				return nil
			})
		}
		return write(p, at)
	})
	if s.manifest = m; hashes {
		s.manifest = data.BaseManifest(s.size, leaves)
	}
	return err
}

func chunksIn(size int64) int { return int((size + data.ChunkSize - 1) / data.ChunkSize) }

// windows calls f with each window of an image, and tells the user what that is for.
func (s *Store) windows(ctx context.Context, image io.ReaderAt, what string, f func(p []byte, at int64) error) error {
	bar := work.Begin(ctx, what, s.size)
	defer bar.End()
	room := make([]byte, min(window, s.size))
	for at := int64(0); at < s.size; at += window {
		bar.Set(at)
		p := room[:min(window, s.size-at)]
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if _, err := image.ReadAt(p, at); err != nil {
			return err
		}
		if err := f(p, at); err != nil {
			return err
		}
	}
	return nil
}
