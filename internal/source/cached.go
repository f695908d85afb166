package source

// This file keeps tokens in the cache.

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/gob"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"shoal/internal/cache"
	"shoal/internal/data"
	"shoal/internal/version"
	"shoal/internal/work"
)

// tokensVersion must grow whenever the same files give other tokens or notes, or an entry gets another layout.
const tokensVersion = 1

// converted is what has been made from a list of files. In the cache, its gob is followed by the parts, and then by a
// checksum.
type converted struct {
	Contents    string
	Chat        *data.Chat
	HasChats    bool // if only among the held-out records
	Notes, Rest []string
	Split       []string // notes that don't apply to an evaluation
	// Any context from Longest on gives the same result, unless it is Bound to the one that it was made with. So the
	// context can be fitted to the chats without reading them again.
	Longest int
	Bound   bool

	Paths []string // the files, as the notes spell them
	Parts []storedPart
	parts []*input
}

type storedPart struct {
	Path string
	Size int64
}

func (c *converted) close() {
	for _, in := range c.parts {
		in.Close()
	}
}

// addTo adds c's notes to s, and returns its parts.
func (c *converted) addTo(s *Set) (parts []data.Part) {
	s.Contents, s.chat, s.Notes = c.Contents, c.Chat, append(s.Notes, c.Notes...)
	for _, in := range c.parts {
		parts = append(parts, in.Part)
	}
	return parts
}

// hashedFS notes the hash of each file that is read from it. So the key covers whatever the tokenizer is made from.
type hashedFS struct {
	fs.FS
	hashes map[string]data.Hash
}

func (h hashedFS) ReadFile(name string) ([]byte, error) {
	b, err := fs.ReadFile(h.FS, name)
	if err == nil {
		h.hashes[name] = sha256.Sum256(b)
	}
	return b, err
}

// key returns the key of the tokens of paths, without the context. It hashes the files, since their times can't be
// trusted. Their names count, because they tell the formats.
func (f *Files) key(ctx context.Context, paths []string, settings string) (cache.Key, error) {
	id := fmt.Appendln(nil, tokensVersion, data.Reading, version.Version, f.legacy, f.Kind, f.SkipBad, f.parentHashes)
	id = fmt.Appendf(id, "%#v %q", f.Columns, settings)
	m := newMeter(ctx, "hashing "+f.name(), paths)
	defer m.end()
	buffer := make([]byte, 1<<18)
	for _, path := range paths {
		in, err := openInput(path)
		if err != nil {
			return cache.Key{}, err
		}
		m.next(path)
		h := sha256.New()
		_, err = io.CopyBuffer(h, m.reader(ctx, in), buffer)
		if in.Close(); err != nil {
			return cache.Key{}, err
		}
		id = fmt.Appendf(id, "\n%q %x", filepath.Base(path), h.Sum(nil))
	}
	return cache.Key{Kind: "tokens", ID: string(id)}, nil
}

// tokenize returns the result of convert, from the cache if it can. convert reads paths, and settings has all else that
// it depends on and that key doesn't know.
func (f *Files) tokenize(ctx context.Context, paths []string, settings string,
	convert func() (*converted, error)) (*converted, error) {
	run := func() (*converted, error) {
		f.meter = newMeter(ctx, "tokenizing "+f.name(), paths)
		defer f.meter.end()
		return convert()
	}
	if f.Cache == nil {
		return run()
	}
	free, err := f.key(ctx, paths, settings)
	if err != nil { // reading explains it
		return run()
	}
	key, bound := free, cache.Key{Kind: free.Kind, ID: fmt.Sprintf("%s\ncontext %d", free.ID, f.Context)}
	c, draft := f.find(ctx, key, paths)
	if c != nil && c.Longest > f.Context {
		c.close()
		key = bound
		c, draft = f.find(ctx, key, paths)
	} else if c == nil {
		c = load(ctx, f.Cache.Open(bound), bound, paths)
	}
	defer draft.Close()
	if c != nil {
		return c, nil
	}
	if c, err = run(); err != nil || draft == nil {
		return c, err
	}
	if after, err := f.key(ctx, paths, settings); err != nil || after != free { // a file has changed meanwhile
		return c, nil
	}
	if c.Bound && key == free { // others wait for the first draft until this one is there
		key, draft = bound, f.create(ctx, bound)
		defer draft.Close()
	}
	if c.Paths = paths; draft != nil && draft.Draft {
		c.store(draft, key)
	}
	return c, nil
}

func (f *Files) create(ctx context.Context, key cache.Key) *cache.Entry {
	label := "tokens of " + f.name()
	if f.ParentName != "" {
		label += " for " + f.ParentName
	}
	return f.Cache.Create(ctx, key, label, 0, work.Of(ctx))
}

// find returns what the cache has under key, or else a draft for it. Both are nil if the cache is of no use.
func (f *Files) find(ctx context.Context, key cache.Key, paths []string) (*converted, *cache.Entry) {
	for range 2 { // load removes a damaged entry
		e := f.create(ctx, key)
		if e == nil || e.Draft {
			return nil, e
		}
		if c := load(ctx, e, key, paths); c != nil {
			return c, nil
		}
	}
	return nil, nil
}

// checksum starts the checksum of an entry. It only has to notice damage, and SHA-256 would slow every start down.
func checksum(key cache.Key) hash.Hash {
	h := crc32.NewIEEE()
	io.WriteString(h, key.ID)
	return h
}

// store fills a draft and commits it, if the disk allows.
func (c *converted) store(draft *cache.Entry, key cache.Key) {
	var head bytes.Buffer
	content, size := []io.Reader{&head}, int64(crc32.Size)
	for _, in := range c.parts {
		c.Parts, content, size = append(c.Parts, storedPart{in.Path, in.size}), append(content, in.from(0)), size+in.size
	}
	if gob.NewEncoder(&head).Encode(c) != nil || !draft.Grow(size+int64(head.Len())) {
		return
	}
	h := checksum(key)
	_, err := io.Copy(io.MultiWriter(draft.File, h), io.MultiReader(content...))
	if err == nil {
		_, err = draft.File.Write(h.Sum(nil))
	}
	if err == nil {
		draft.Commit()
	}
}

// load reads an entry and closes it. It returns nil if e is nil or can't be read, and removes it if it is damaged. The
// parts are copies, so nothing that happens to the cache can harm the run.
func load(ctx context.Context, e *cache.Entry, key cache.Key, paths []string) *converted {
	if e == nil {
		return nil
	}
	defer e.Close()
	content, err := verified(e, key)
	c := new(converted)
	if err != nil || gob.NewDecoder(content).Decode(c) != nil {
		e.Remove()
		return nil
	}
	for _, p := range c.Parts {
		s := newSpool(ctx)
		_, err := io.CopyN(s, content, p.Size)
		if c.parts = append(c.parts, s.input(paths[slices.Index(c.Paths, p.Path)])); err != nil {
			c.close()
			return nil
		}
	}
	c.respell(paths)
	return c
}

// verified returns an entry's content without its checksum, if that is right.
func verified(e *cache.Entry, key cache.Key) (*bufio.Reader, error) {
	info, err := e.File.Stat()
	if err != nil {
		return nil, err
	}
	size, h, want := max(0, info.Size()-crc32.Size), checksum(key), make([]byte, crc32.Size)
	io.Copy(h, io.NewSectionReader(e.File, 0, size)) // after an error, the sums differ
	if e.File.ReadAt(want, size); !bytes.Equal(h.Sum(nil), want) {
		return nil, errors.New("wrong checksum")
	}
	return bufio.NewReader(io.NewSectionReader(e.File, 0, size)), nil
}

// respell makes the notes name the files as this start does. A note has a path at its start, or before a colon.
func (c *converted) respell(paths []string) {
	const edge = "\x00"
	var pairs []string
	for i, old := range c.Paths {
		for _, around := range [][2]string{{edge, edge}, {edge, ": "}, {edge, " "}, {" ", ": "}} {
			pairs = append(pairs, around[0]+old+around[1], around[0]+paths[i]+around[1])
		}
	}
	r := strings.NewReplacer(pairs...)
	for _, notes := range [][]string{c.Notes, c.Rest} {
		for i, note := range notes {
			notes[i] = strings.Trim(r.Replace(edge+note+edge), edge)
		}
	}
}
