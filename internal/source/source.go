package source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"shoal/internal/cache"
	"shoal/internal/chat"
	"shoal/internal/data"
	"shoal/internal/text"
	"shoal/internal/tokenizer"
	"shoal/internal/work"
)

// Files names the files to open, and the run's requirements for them.
type Files struct {
	Kind  string   // data.source of the run file
	Paths []string // files or folders; only texts, jsonl, chat and tokens allow several

	Width           int // tokens: bits per id, 8, 16 or 32
	Vocab           int // tokens: vocabulary size
	Image, Channels int // images: width and height in pixels, and values per pixel
	Classes         int // images: the model's number of classes
	Context         int // chat: the most tokens in a sample

	Columns []string // chat: the keys of the question and the answer; nil for the usual ones
	SkipBad bool     // chat, jsonl: leave out bad records instead of failing

	// Parent is the folder of the model that the run starts from, or nil. Its tokenizer encodes texts and chats.
	Parent fs.FS
	// ParentName names it in the cache.
	ParentName string
	// Likeness, if not nil, is pretrained.Likeness for the parent.
	Likeness func(id int32) float64
	// FixedHead says that the run doesn't train the parent's head, so it can't learn a token that is like others.
	FixedHead bool
	// EvalOnly says that nothing is trained on the data.
	EvalOnly bool

	// Cache, which may be nil, keeps the tokens.
	Cache *cache.Cache
	// Began identifies the data set that the run or model started with, or is nil. If an earlier release's way of
	// reading gives that data set, the files are read in that way.
	Began *data.Identity

	tokenizer    *tokenizer.Tokenizer // for texts; nil if each byte is a token
	legacy       bool                 // read as releases did before data.Identity had a Reading
	parentHashes map[string]data.Hash // of the files that were read from Parent
	meter        meter
}

func (f *Files) parser() chat.Parser { return chat.Parser{Columns: f.Columns, Legacy: f.legacy} }

func (f *Files) maxRecord() int64 {
	if f.legacy {
		return maxLegacyRecord
	}
	return maxRecord
}

// Set is an open data set, with information for the user.
type Set struct {
	*data.Local
	Name     string   // display name
	Notes    []string // remarks on files that were skipped or are read in an unexpected way
	Contents string   // chat: the form that was found, in words

	chat *data.Chat
}

// Open reads and converts the files. It returns an error if they cannot be read correctly.
func Open(ctx context.Context, f Files) (*Set, error) {
	if len(f.Paths) == 0 {
		return nil, errors.New("data: no files were named")
	}
	defer work.Begin(ctx, "reading "+f.name(), 0).End()
	if f.Parent != nil && f.Cache != nil {
		f.parentHashes = map[string]data.Hash{}
		f.Parent = hashedFS{f.Parent, f.parentHashes}
	}
	if s, err := f.openRaw(ctx); s != nil || err != nil {
		return s, err
	}
	if err := f.loadTokenizer(); err != nil {
		return nil, err
	}
	if f.legacy = f.Began != nil && f.Began.Kind == f.Kind && f.Began.Reading == 0; f.legacy {
		if s, err := f.open(ctx); err == nil && f.Began.Compare(s.Manifest().Identity) == "" {
			return s, nil
		} else if err == nil {
			s.Close()
		}
		f.legacy = false
	}
	return f.open(ctx)
}

func (f *Files) open(ctx context.Context) (*Set, error) {
	s := &Set{Name: f.name()}
	parts, err := f.parts(ctx, s)
	if err != nil && f.Kind != "chat" && isFolder(f.Paths[0]) && ctx.Err() == nil {
		if kind, unknown := Guess(f.Paths); unknown == nil && kind != f.Kind && !f.legacy {
			err = fmt.Errorf("%w (it looks like %s:DIR)", err, kind)
		}
	}
	if err != nil {
		return nil, err
	}
	if s.Local, err = data.NewLocal(ctx, f.Kind, parts...); err != nil {
		return nil, err
	}
	reading := data.Reading
	if f.legacy {
		reading = 0
	}
	s.Describe(reading, f.tokenizer != nil, s.chat)
	return s, nil
}

// openRaw opens a single file without conversion if its bytes match f.Began. Otherwise it returns nil.
func (f *Files) openRaw(ctx context.Context) (*Set, error) {
	if f.Began == nil || f.Began.Tokenized || f.Began.Kind != f.Kind || len(f.Began.Files) != 1 || len(f.Paths) != 1 {
		return nil, nil
	}
	if st, err := os.Stat(f.Paths[0]); err != nil || !st.Mode().IsRegular() || st.Size() != f.Began.Files[0].Size {
		return nil, nil
	}
	in, err := openInput(f.Paths[0])
	if err != nil {
		return nil, err
	}
	is, err := detect(in)
	if err != nil {
		in.Close()
		return nil, err
	}
	l, err := data.NewLocal(ctx, f.Kind, in.Part)
	if err != nil {
		return nil, err
	}
	if f.Began.Compare(l.Manifest().Identity) != "" {
		l.Close()
		return nil, nil
	}
	s := &Set{Local: l, Name: f.name()}
	if is.unpack != nil || is.what != "" || is.hasBOM {
		s.Notes = []string{f.Paths[0] + " is read as raw bytes, because the run began that way: a new run would decode it"}
	}
	return s, nil
}

func (f *Files) parts(ctx context.Context, s *Set) (parts []data.Part, err error) {
	switch f.Kind {
	case "text":
		return f.text(ctx, s)
	case "chat":
		return f.chats(ctx, s)
	case "mnist", "images":
		if len(f.Paths) > 1 {
			return nil, fmt.Errorf("data: %s takes one folder, but %d were named", f.Kind, len(f.Paths))
		}
		if f.Kind == "mnist" {
			return openIdx(ctx, f.Paths[0])
		}
		a, err := openImageFolder(ctx, f.Paths[0], f.legacy)
		if err != nil {
			return nil, err
		}
		if a.oneClass() && !f.legacy && !f.EvalOnly {
			return nil, fmt.Errorf("data: %s: all pictures have the class %.40q, so there is nothing to learn: put each "+
				"class in a folder of its own, or add labels.csv with the columns file_name and label",
				a.path, a.classes[a.train[0].class])
		}
		if len(a.classes) > f.Classes {
			return nil, fmt.Errorf("data: %s has %d classes, but model.classes is %d",
				a.path, len(a.classes), f.Classes)
		}
		parts, err := a.parts(ctx, f.Image, f.Channels)
		s.Notes = append(s.Notes, a.notes...)
		s.noteSkipped(a.path, a.rest)
		return parts, err
	case "texts", "jsonl", "tokens":
		return f.concatenate(ctx, s)
	}
	return nil, fmt.Errorf("data: unknown kind %q", f.Kind)
}

// text opens a single text file.
func (f *Files) text(ctx context.Context, s *Set) ([]data.Part, error) {
	if len(f.Paths) > 1 || isFolder(f.Paths[0]) {
		return nil, fmt.Errorf("data: text takes one file: give several files, or the folder %s, as texts", f.Paths[0])
	}
	c, err := f.convertTexts(ctx, f.Paths, "", func() (*converted, error) { return f.oneText(ctx) })
	if err != nil {
		return nil, err
	}
	parts := c.addTo(s)
	if files, err := f.gather(); err == nil {
		s.noteSplit(f, files.notes())
	}
	return parts, nil
}

// convertTexts is tokenize if there is a tokenizer. Bytes aren't worth keeping.
func (f *Files) convertTexts(ctx context.Context, paths []string, settings string,
	convert func() (*converted, error)) (*converted, error) {
	if f.tokenizer == nil {
		return convert()
	}
	return f.tokenize(ctx, paths, settings, convert)
}

func (f *Files) oneText(ctx context.Context) (*converted, error) {
	in, err := openText(ctx, f.Paths[0])
	if err != nil {
		return nil, err
	}
	c := new(converted)
	if text := in.remark(); text != "" {
		c.Notes = append(c.Notes, fmt.Sprintf("%s %s", f.Paths[0], text))
	}
	if f.tokenizer != nil {
		f.meter.next(f.Paths[0])
		content := text.Clean(f.meter.reader(ctx, in))
		in, err = in.convert(ctx, func(to io.Writer) error {
			w := f.tokenWriter(to)
			err := cmp.Or(w.add(content), w.flush())
			c.Notes = append(c.Notes, noteComplete(w.complete)...)
			return err
		})
	}
	c.parts = []*input{in}
	return c, err
}

// concatenate joins the training files into one part and the held-out files, if any, into another.
func (f *Files) concatenate(ctx context.Context, s *Set) ([]data.Part, error) {
	files, err := f.gather()
	if err != nil {
		return nil, err
	}
	folder := len(f.Paths) == 1 && isFolder(f.Paths[0])
	var lists [2][]string
	rest := files.rest
	for i, list := range [][]string{files.train, files.held} {
		var others []string
		if f.Kind != "tokens" {
			list, others, err = withoutMedia(list)
		} else if folder && f.Width != 8 {
			list, others = withoutTexts(list)
		}
		if err != nil {
			return nil, err
		}
		lists[i], rest = list, append(rest, others...)
	}
	if len(lists[0]) == 0 {
		return nil, fmt.Errorf("data: %s: there are no texts in it", f.Paths[0])
	}
	c, err := f.convertTexts(ctx, slices.Concat(lists[:]...), fmt.Sprint(len(lists[0]), folder),
		func() (*converted, error) { return f.joinLists(ctx, lists, folder) })
	if err != nil {
		return nil, err
	}
	parts := c.addTo(s)
	s.noteSplit(f, files.notes())
	s.noteSkipped(f.Paths[0], append(rest, c.Rest...))
	return parts, nil
}

// joinLists makes a part of each list that has files.
func (f *Files) joinLists(ctx context.Context, lists [2][]string, folder bool) (c *converted, err error) {
	c, texts := new(converted), corpus{Files: f, folder: folder, bad: badLines{skip: f.SkipBad}}
	for _, list := range lists {
		if len(list) == 0 {
			break
		}
		var in *input
		if f.Kind == "tokens" {
			in, err = openTokens(ctx, list, f.Width, f.Vocab, f.legacy)
		} else {
			in, err = texts.join(ctx, list)
		}
		if err != nil {
			break
		}
		c.parts = append(c.parts, in)
	}
	if err = cmp.Or(err, texts.bad.check()); err != nil {
		c.close()
		return nil, err
	}
	c.Notes = slices.Concat(texts.notes, texts.bad.notes(), texts.unused.notes(useKnownKeys), noteComplete(texts.complete))
	c.Rest = texts.rest
	return c, nil
}

// openIdx opens the files of a set like MNIST.
func openIdx(ctx context.Context, path string) (parts []data.Part, err error) {
	set, err := findIdx(path)
	if err != nil {
		return nil, err
	}
	for _, file := range set.files {
		if file == "" {
			break
		}
		in, _, err := open(ctx, file) // data.Open checks the header
		if err != nil {
			for _, p := range parts {
				p.Close()
			}
			return nil, err
		}
		parts = append(parts, in.Part)
	}
	return parts, nil
}

// noteSplit adds notes on what is trained on and what is held out. They don't apply to an evaluation.
func (s *Set) noteSplit(f *Files, notes []string) {
	if !f.EvalOnly {
		s.Notes = append(s.Notes, notes...)
	}
}

// noteSkipped adds a note about skipped files.
func (s *Set) noteSkipped(where string, rest []string) {
	if len(rest) > 0 {
		s.Notes = append(s.Notes, fmt.Sprintf("left out of %s: %s", where, someNames(rest, where)))
	}
}

// name returns a display name for the files.
func (f *Files) name() string {
	first := f.Paths[0]
	if abs, err := filepath.Abs(first); err == nil {
		first = abs
	}
	name := filepath.Base(first)
	if len(f.Paths) > 1 {
		return fmt.Sprintf("%s and %d more", name, len(f.Paths)-1)
	}
	return name
}
