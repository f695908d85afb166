package source

import (
	"bufio"
	"cmp"
	"context"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"shoal/internal/chat"
	"shoal/internal/text"
	"shoal/internal/tokenizer"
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
		return in.convert(ctx, func(w io.Writer) error {
			_, err := io.Copy(w, is.text.NewDecoder().Reader(in.from(0)))
			return err
		})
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

// A notTextError says why a file cannot be used as text. In a folder, such files are skipped.
type notTextError string

func (m notTextError) Error() string { return string(m) }

const forTokens = "if they are token ids, give it as tokens:FILE; for other data, also set data.width: 8"

// maxBinaryShare is the largest share of binary data that a text may have. Smaller shares only cause a note.
const maxBinaryShare = 0.25

// A documentWriter joins documents into one file: a joiner for bytes, or a tokenWriter.
type documentWriter interface {
	add(document io.Reader) error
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

// A corpus is a list of text files to be joined.
type corpus struct {
	paths  []string
	lines  bool // the files are JSON Lines; use each value's "text"
	folder bool // the user named a folder, not individual files

	tokenizer *tokenizer.Tokenizer // nil if each byte is a token

	rest   []string // skipped files, with the reason unless it is obvious
	notes  []string
	unused unusedKeys
}

// join concatenates the files, treating each as a document.
func (f *corpus) join(ctx context.Context) (*input, error) {
	s := newSpool(ctx)
	var j documentWriter = &joiner{w: s}
	if f.tokenizer != nil {
		j = tokenWriter{s, f.tokenizer}
	}
	var read, left int64 // bytes on disk
	var first error
	for _, path := range f.paths {
		err := f.add(ctx, j, path)
		var bad notTextError
		size := int64(0)
		if st, err := os.Stat(path); err == nil {
			size = st.Size()
		}
		switch {
		case err == nil:
			read += size
		case f.folder && errors.As(err, &bad):
			f.rest = append(f.rest, strings.TrimPrefix(err.Error(), "data: "))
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
	return s.input(f.paths[0]), nil
}

// add appends a file's text.
func (f *corpus) add(ctx context.Context, j documentWriter, path string) error {
	in, err := openText(ctx, path)
	if err != nil {
		return err
	}
	defer in.Close()
	content := in.from(0)
	if f.tokenizer != nil {
		content = text.Clean(content)
	}
	json, _ := isJSON(in.head())
	switch {
	case f.lines && len(f.paths) == 1 && !json && pythonDict.MatchString(in.head()):
		err = errors.New("it " + isPython)
	case f.lines && (json || len(f.paths) == 1):
		if f.tokenizer != nil { // the JSON decoder would silently replace invalid UTF-8
			if _, err = io.Copy(io.Discard, content); err != nil {
				break
			}
		}
		var note string
		if note, err = joinLines(in.from(0), j, f.unused); note != "" {
			f.notes = append(f.notes, fmt.Sprintf("%s: %s", path, note))
		}
	case f.lines && f.folder && companion(path):
		f.rest = append(f.rest, path)
	default:
		if len(f.notes) == 0 { // one note is enough; the other files are probably similar
			if text := in.remark(); text != "" {
				f.notes = append(f.notes, path+" "+text)
			}
		}
		err = j.add(content)
	}
	if err != nil {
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
	for _, word := range []string{"readme", "licen", "copying", "notice", "changelog", "citation", "contributing"} {
		if strings.HasPrefix(name, word) {
			return true
		}
	}
	return !slices.Contains([]string{".txt", ".text", ".md"}, filepath.Ext(name))
}

// maxLine is the maximum size of a JSON value in bytes. Each value is read into memory.
const maxLine = 1 << 30

// joinLines reads JSON Lines or a JSON array. It writes each value's "text" field, or the value itself if it is a
// string. note describes any values that have no text.
func joinLines(r io.Reader, j documentWriter, unused unusedKeys) (note string, err error) {
	b := bufio.NewReaderSize(r, 1<<16)
	if mark, _ := b.Peek(3); string(mark) == "\xef\xbb\xbf" {
		b.Discard(3)
	}
	limited := &io.LimitedReader{R: b}
	d := json.NewDecoder(limited)
	limited.N = maxLine
	list := false
	for {
		c, err := b.ReadByte()
		if err != nil {
			return "", errors.New("it has no JSON")
		}
		if !strings.ContainsRune(" \t\r\n", rune(c)) {
			b.UnreadByte()
			list = c == '['
			break
		}
	}
	if list {
		if _, err := d.Token(); err != nil {
			return "", err
		}
	}
	values, without, other := 0, 0, 0 // other counts values without text, except nulls
	first, lacks := 0, ""             // the first value without text, and what it has instead
	for !list || d.More() {
		limited.N = maxLine
		var value json.RawMessage
		err := d.Decode(&value)
		if errors.Is(err, io.EOF) && !list {
			break
		}
		values++
		if limited.N == 0 {
			return "", fmt.Errorf("value %d has more than %d bytes", values, maxLine)
		}
		var text, lack string
		if err == nil {
			text, lack, err = textOf(value, unused)
		}
		if err != nil {
			return "", fmt.Errorf("value %d is not a JSON object, as in {\"text\": \"...\"}: %w", values, err)
		}
		if lack != "" {
			if without++; without == 1 {
				first, lacks = values, lack
			}
			if lack != isNull {
				other++
			}
			continue
		}
		if err := j.add(strings.NewReader(text)); err != nil {
			return "", err
		}
	}
	switch wrong := fmt.Sprintf("value %d has no text under the key \"text\", %s", first, lacks); {
	case without == 0:
		return "", nil
	case without == values:
		return "", notTextError(wrong)
	case 2*other >= values: // it looks like a mistake
		return "", errors.New(wrong)
	}
	return fmt.Sprintf("%d of %d values have no text under the key \"text\" and are left out, the first is value %d",
		without, values, first), nil
}

const isNull = "but null"

// textOf returns a value's text. If there is none, lack describes what the value has instead.
func textOf(value json.RawMessage, unused unusedKeys) (text, lack string, err error) {
	if value[0] == '"' {
		return text, "", json.Unmarshal(value, &text)
	}
	var object map[string]json.RawMessage
	if err := json.Unmarshal(value, &object); err != nil {
		return "", "", err
	}
	raw, ok := object["text"]
	switch {
	case ok && raw[0] == '"':
		for key, other := range object {
			if key != "text" && !unused[key] && chat.HasText(other) {
				unused.add(key)
			}
		}
		return text, "", json.Unmarshal(raw, &text)
	case ok || object == nil:
		return "", fmt.Sprintf("but %.40s", cmp.Or(string(raw), "null")), nil
	}
	var keys []string
	for key := range object {
		keys = append(keys, fmt.Sprintf("%.40q", key))
	}
	slices.Sort(keys)
	return "", fmt.Sprintf("its keys are %.200s: rename the one with the text", strings.Join(keys, ", ")), nil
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
