package source

import (
	"cmp"
	"context"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"shoal/internal/chat"
	"shoal/internal/table"
	"shoal/internal/text"
)

// openText opens a text file. It decompresses the file and converts UTF-16 and UTF-32 to UTF-8. Other encodings are
// left unchanged.
func openText(ctx context.Context, path string) (*input, error) {
	in, is, err := open(ctx, path)
	if err != nil {
		return nil, err
	}
	switch {
	case is.text != nil:
		return in.decode(ctx, is)
	case is.what != "":
		err = notTextError(fmt.Sprintf("it is %s: %s", is.what, is.advice))
	case is.numbers:
		err = notTextError("it holds multi-byte numbers, not text: " + forTokens)
	default:
		var share float64
		if share, _, err = in.binaryShare(); err == nil && share <= maxBinaryShare {
			return in, nil
		}
		if err == nil {
			err = notTextError("its bytes don't look like text: " + forTokens)
		}
	}
	in.Close()
	return nil, in.errorf("%w", err)
}

// decode converts UTF-16 or UTF-32 to UTF-8, and closes in.
func (in *input) decode(ctx context.Context, is format) (*input, error) {
	return in.convert(ctx, func(w io.Writer) error {
		_, err := io.Copy(w, is.text.NewDecoder().Reader(in.from(0)))
		return err
	})
}

// A notTextError says why a file cannot be used as text. In a folder, such files are skipped.
type notTextError string

func (m notTextError) Error() string { return string(m) }

const forTokens = "if they are token ids, give it as tokens:FILE; for other data, also set data.width: 8"

// maxBinaryShare is the largest share of binary data that a text may have. Smaller shares only cause a note.
const maxBinaryShare = 0.25

// A documentWriter joins documents into one file: a joiner for bytes, or a tokenWriter.
type documentWriter interface {
	add(document io.Reader) error
	flush() error
}

// A joiner writes documents one after the other, with an empty line between them.
type joiner struct {
	w    io.Writer
	n    int  // documents
	last byte // the last byte written
}

func (j *joiner) Write(p []byte) (int, error) {
	if len(p) > 0 {
		j.last = p[len(p)-1]
	}
	return j.w.Write(p)
}

func (j *joiner) add(document io.Reader) error {
	between := "\n\n"
	if j.last == '\n' {
		between = "\n"
	}
	if j.n++; j.n > 1 {
		if _, err := io.WriteString(j, between); err != nil {
			return err
		}
	}
	_, err := io.Copy(j, document)
	return err
}

func (j *joiner) flush() error { return nil }

// A corpus is a list of text files to be joined.
type corpus struct {
	*Files
	folder bool // the user named a folder, not individual files

	rest     []string // skipped files, with the reason unless it is obvious
	notes    []string
	remarked bool // a file has got a remark; the others are probably similar
	complete int  // texts that have their own special tokens
	unused   unusedKeys
	bad      badLines
}

// join concatenates the files, treating each as a document.
func (c *corpus) join(ctx context.Context, paths []string) (*input, error) {
	s := newSpool(ctx)
	var j documentWriter = &joiner{w: s}
	if c.tokenizer != nil {
		w := c.tokenWriter(s)
		defer func() { c.complete += w.complete }()
		j = w
	}
	var read, left int64 // bytes on disk
	var first error
	for _, path := range paths {
		c.meter.next(path)
		err := c.add(ctx, j, path, len(paths) == 1)
		var bad notTextError
		switch size := sizeOf(path); {
		case err == nil:
			read += size
		case c.folder && errors.As(err, &bad):
			c.rest = append(c.rest, strings.TrimPrefix(err.Error(), "data: "))
			left += size
			first = cmp.Or(first, err)
		default:
			s.discard()
			return nil, err
		}
	}
	if left > read { // most of the folder is unusable
		s.discard()
		return nil, first
	}
	if err := j.flush(); err != nil {
		s.discard()
		return nil, fmt.Errorf("data: %s: %w", paths[len(paths)-1], err)
	}
	return s.input(paths[0]), nil
}

// add appends a file's text. alone says that there is no other file.
func (c *corpus) add(ctx context.Context, j documentWriter, path string, alone bool) error {
	lines := c.Kind == "jsonl"
	format := table.None
	if lines && !c.legacy {
		format = tableFormat(path, hasTextKey)
	}
	if format != table.None &&
		(alone || format > table.TSV || slices.Equal(tableForm(path, chat.Parser{}), []string{chat.FormText})) {
		file, err := openTable(ctx, path, format, hasTextKey)
		if errors.As(err, new(*table.HeaderError)) {
			return fmt.Errorf(`%w: call the one with the texts "text"`, err)
		} else if err != nil {
			return err
		}
		defer func() { file.Close() }()
		return c.joinLines(ctx, j, file)
	}
	in, err := openText(ctx, path)
	if err != nil {
		return err
	}
	file := &recordFile{input: in, limit: c.maxRecord(), legacy: c.legacy}
	defer func() { file.Close() }()
	switch json, _ := isJSON(in.head()); {
	case lines && alone && !json && pythonDict.MatchString(in.head()):
		return in.errorf("it %s", isPython)
	case lines && (json || alone):
		return c.joinLines(ctx, j, file)
	case lines && c.folder && companion(path):
		c.rest = append(c.rest, path)
		return nil
	}
	if !c.remarked {
		if text := in.remark(); text != "" {
			c.notes, c.remarked = append(c.notes, path+" "+text), true
		}
	}
	content := c.meter.reader(ctx, in)
	if c.tokenizer != nil {
		content = text.Clean(content)
	}
	if err := j.add(content); err != nil {
		return in.errorf("%w", err)
	}
	return nil
}

// companion reports whether a file next to JSON Lines files is documentation or code rather than training text.
func companion(path string) bool {
	name := strings.ToLower(filepath.Base(path))
	for _, packed := range []string{".gz", ".bz2", ".zst", ".zip"} {
		name = strings.TrimSuffix(name, packed)
	}
	return isDocumentation(name) || !slices.Contains([]string{".txt", ".text", ".md"}, filepath.Ext(name))
}

func isDocumentation(path string) bool {
	return slices.ContainsFunc(strings.Fields("readme licen copying notice changelog citation contributing"),
		func(word string) bool { return strings.HasPrefix(strings.ToLower(filepath.Base(path)), word) })
}

// object matches the start of a JSON object, and withText matches a "text" field.
var (
	object   = regexp.MustCompile(`^\s*(\[\s*)?\{\s*("[^"]*"\s*:|$)`)
	withText = regexp.MustCompile(`[{,\s]"text"\s*:\s*"`)
)

// isJSON reports whether head looks like JSON, judging by its start or by most of its lines, and whether the values
// contain text.
func isJSON(head string) (json, texts bool) {
	head = strings.TrimPrefix(head, "\ufeff")
	lines, objects := 0, 0
	for line := range strings.Lines(strings.ReplaceAll(head, "\r", "\n")) {
		if strings.TrimSpace(line) == "" {
			continue
		}
		if lines++; object.MatchString(line) {
			objects++
		}
	}
	if isStringArray(head) {
		return true, true
	}
	return 2*objects > lines || object.MatchString(head), withText.MatchString(head)
}

// isStringArray reports whether head starts with a JSON array of strings.
func isStringArray(head string) bool {
	d := json.NewDecoder(strings.NewReader(head))
	if t, err := d.Token(); err != nil || t != json.Delim('[') {
		return false
	}
	for n := 0; ; n++ {
		t, err := d.Token()
		if _, ok := t.(string); !ok {
			return n > 0 && (t == json.Delim(']') || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF))
		}
	}
}

// webPage matches the start of an HTML page. Sites often send one in place of the requested file.
var webPage = regexp.MustCompile(`(?i)^\x{feff}?\s*<(!doctype html|html)[\s>]`)

// head returns the start of the input. It ignores errors, which show up again when the whole file is read.
func (in *input) head() string {
	head := make([]byte, min(in.size, headSize))
	n, _ := in.ReadAt(head, 0)
	return string(head[:n])
}

// remark returns a warning if the text may not be what the user meant to train on, or "" otherwise.
func (in *input) remark() string {
	if text := markupNote(in.head()); text != "" {
		return text
	}
	if jsonName.MatchString(in.Path) {
		return "doesn't hold JSON objects, so the model will learn it as plain text: " + onePerLine
	}
	if share, first, err := in.binaryShare(); err == nil && share > 0 {
		return fmt.Sprintf("has parts that are not text, the first at about byte %d, and the model trains on them too", first)
	}
	return ""
}

// drawing matches the start of an SVG picture.
var drawing = regexp.MustCompile(
	`(?is)^\x{feff}?\s*(<\?xml.{0,200}?>\s*)?(<!--.{0,500}?-->\s*)?(<!doctype svg.{0,500}?>\s*)?<svg[\s>]`)

// markupNote returns a warning if head is HTML, JSON, SVG or a table, because the model would learn the markup too.
// Otherwise it returns "".
func markupNote(head string) string {
	switch json, texts := isJSON(head); {
	case webPage.MatchString(head):
		return "is a web page, so the model will learn its markup: did you mean to download another file?"
	case !json && pythonDict.MatchString(head):
		return "is learned with its braces and quotes, because it " + isPython
	case json && texts:
		return "is JSON, so the model will learn its braces and quotes: jsonl:FILE trains on the text only"
	case hasChats(head):
		return "is JSON, so the model will learn its braces and quotes: to learn chats, use chat:FILE and set model.from"
	case json:
		return "is JSON, so the model will learn its braces and quotes: to avoid that, " + useKnownKeys
	case drawing.MatchString(head):
		return "is an SVG picture, so the model will learn its markup: save it as PNG or JPEG to train on the image"
	}
	for _, comma := range ",;\t" {
		if isTable(head, comma) {
			return "looks like a table, so the model will learn its separators"
		}
	}
	return ""
}

// isTable reports whether text starts with a row of short column names and a few rows of the same length.
func isTable(text string, comma rune) bool {
	r := csv.NewReader(strings.NewReader(text))
	r.Comma = comma
	names, err := r.Read()
	if err != nil || len(names) < 2 || slices.ContainsFunc(names, func(name string) bool {
		return name == "" || len(name) > 32 || name != strings.TrimSpace(name) || strings.ContainsAny(name, ".!?")
	}) {
		return false
	}
	for range 3 { // Read fails if a row's length differs from the first
		if _, err := r.Read(); err != nil {
			return false
		}
	}
	return true
}
