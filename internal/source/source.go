package source

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"shoal/internal/data"
	"shoal/internal/text"
	"shoal/internal/tokenizer"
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

	// Parent is the folder of the model that the run starts from, or nil. Its tokenizer encodes texts and chats.
	Parent fs.FS

	// Notice, if not nil, is called with a message before a slow operation.
	Notice func(text string)
	// Began identifies the data set that the run or model started with, or is nil. A file whose raw bytes match it is
	// not converted, because earlier releases trained on raw files.
	Began *data.Identity

	tokenizer *tokenizer.Tokenizer // for texts; nil if each byte is a token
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
	if s, err := f.openRaw(ctx); s != nil || err != nil {
		return s, err
	}
	if err := f.loadTokenizer(); err != nil {
		return nil, err
	}
	f.announceTokenizing()
	s := &Set{Name: f.name()}
	parts, err := f.parts(ctx, s)
	if err != nil && f.Kind != "chat" && isFolder(f.Paths[0]) && ctx.Err() == nil {
		if kind, unknown := Guess(f.Paths); unknown == nil && kind != f.Kind {
			err = fmt.Errorf("%w (it looks like %s:DIR)", err, kind)
		}
	}
	if err != nil {
		return nil, err
	}
	if s.Local, err = data.NewLocal(ctx, f.Kind, parts...); err != nil {
		return nil, err
	}
	s.SetText(f.tokenizer != nil, s.chat)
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

// manyPictures is the number of pictures that takes more than a few seconds to read.
const manyPictures = 1000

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
		a, err := openImageFolder(f.Paths[0])
		if err != nil {
			return nil, err
		}
		if len(a.classes) > f.Classes {
			return nil, fmt.Errorf("data: %s has folders for %d classes, but model.classes is %d",
				a.path, len(a.classes), f.Classes)
		}
		if n := len(a.train) + len(a.held); n >= manyPictures && f.Notice != nil {
			f.Notice(fmt.Sprintf("reading %d pictures, which takes a while", n))
		}
		parts, err := a.parts(ctx, f.Image, f.Channels)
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
	in, err := openText(ctx, f.Paths[0])
	if err != nil {
		return nil, err
	}
	if text := in.remark(); text != "" {
		s.Notes = append(s.Notes, fmt.Sprintf("%s %s", f.Paths[0], text))
	}
	if f.tokenizer != nil {
		content := text.Clean(in.from(0))
		in, err = in.convert(ctx, func(w io.Writer) error { return tokenWriter{w, f.tokenizer}.add(content) })
		if err != nil {
			return nil, err
		}
	}
	return []data.Part{in.Part}, nil
}

// concatenate joins the training files into one part and the held-out files, if any, into another.
func (f *Files) concatenate(ctx context.Context, s *Set) (parts []data.Part, err error) {
	train, held, rest, err := gather(f.Paths)
	if err != nil {
		return nil, err
	}
	folder := len(f.Paths) == 1 && isFolder(f.Paths[0])
	unused := unusedKeys{}
	for _, list := range [][]string{train, held} {
		if f.Kind == "tokens" && folder && f.Width != 8 {
			var texts []string
			list, texts = withoutTexts(list)
			rest = append(rest, texts...)
		}
		if f.Kind != "tokens" {
			var media []string
			if list, media, err = withoutMedia(list); err != nil {
				break
			}
			rest = append(rest, media...)
		}
		if len(list) == 0 {
			if len(parts) == 0 {
				err = fmt.Errorf("data: %s: there are no texts in it", f.Paths[0])
			}
			break
		}
		var in *input
		if f.Kind == "tokens" {
			in, err = openTokens(ctx, list, f.Width, f.Vocab)
		} else {
			texts := corpus{paths: list, lines: f.Kind == "jsonl", folder: folder, tokenizer: f.tokenizer, unused: unused}
			in, err = texts.join(ctx)
			rest, s.Notes = append(rest, texts.rest...), append(s.Notes, texts.notes...)
		}
		if err != nil {
			break
		}
		parts = append(parts, in.Part)
	}
	if err != nil {
		for _, p := range parts {
			p.Close()
		}
		return nil, err
	}
	s.Notes = append(s.Notes, unused.notes(useKnownKeys)...)
	s.noteSkipped(f.Paths[0], rest)
	return parts, nil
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

// noteSkipped adds a note about skipped files.
func (s *Set) noteSkipped(where string, rest []string) {
	const shown = 3
	if len(rest) == 0 {
		return
	}
	var names []string
	for _, path := range rest[:min(shown, len(rest))] {
		names = append(names, strings.TrimPrefix(strings.TrimPrefix(path, where), string(filepath.Separator)))
	}
	more := ""
	if len(rest) > shown {
		more = fmt.Sprintf(" and %d more", len(rest)-shown)
	}
	s.Notes = append(s.Notes, fmt.Sprintf("left out of %s: %s%s", where, strings.Join(names, ", "), more))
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
