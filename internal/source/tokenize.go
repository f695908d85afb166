package source

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"unicode/utf8"

	"shoal/internal/data"
	"shoal/internal/tokenizer"
)

// loadTokenizer sets f.tokenizer if the files are texts and the parent has a tokenizer.
func (f *Files) loadTokenizer() (err error) {
	if f.Parent == nil || !isText(f.Kind) {
		return nil
	}
	var config struct {
		Data data.Identity `json:"shoal_data"`
	}
	if _, err := tokenizer.ReadJSON(f.Parent, "config.json", &config); err != nil {
		return fmt.Errorf("model.from: %w", err)
	}
	if isText(config.Data.Kind) && !config.Data.Tokenized { // Shoal trained the parent on bytes
		return nil
	}
	f.tokenizer, err = tokenizer.Load(f.Parent)
	if err == nil || errors.Is(err, fs.ErrNotExist) && f.Vocab == 256 { // bytes mean nothing to a larger vocabulary
		return nil
	}
	return fmt.Errorf("model.from: %w", err)
}

func isText(kind string) bool { return kind == "text" || kind == "texts" || kind == "jsonl" }

// A tokenWriter writes documents as little-endian 32-bit ids. Each ends with the model's end-of-text token.
type tokenWriter struct {
	w io.Writer
	t *tokenizer.Tokenizer
}

func (w tokenWriter) add(document io.Reader) error {
	write := func(ids []int32) error { return binary.Write(w.w, binary.LittleEndian, ids) }
	if err := write(w.t.Prefix()); err != nil {
		return err
	}
	if err := w.t.EncodeReader(document, write); err != nil {
		return err
	}
	return write(endOfText(w.t))
}

// endOfText returns the ids that separate documents.
func endOfText(t *tokenizer.Tokenizer) []int32 {
	if id, ok := t.EOS(); ok {
		return []int32{id}
	}
	return t.Encode("\n\n")
}

// cleanText reads UTF-8 with Unix line endings and without a byte order mark, so that the tokens don't depend on the
// editor. It fails on other encodings.
type cleanText struct {
	r       *bufio.Reader
	lines   int
	last    rune   // 0 at the start
	pending []byte // converted, but not yet read
}

func newCleanText(r io.Reader) *cleanText { return &cleanText{r: bufio.NewReader(r)} }

func (c *cleanText) Read(p []byte) (n int, err error) {
	for len(c.pending) < len(p) && err == nil {
		err = c.convertRune()
	}
	n = copy(p, c.pending)
	c.pending = slices.Delete(c.pending, 0, n)
	return n, err
}

func (c *cleanText) convertRune() error {
	r, size, err := c.r.ReadRune()
	switch {
	case err != nil:
		return err
	case r == utf8.RuneError && size == 1:
		return fmt.Errorf("line %d: %w", c.lines+1, errNotUTF8)
	case r == '\ufeff' && c.last == 0, r == '\n' && c.last == '\r':
	case r == '\r', r == '\n':
		c.pending, c.lines = append(c.pending, '\n'), c.lines+1
	default:
		c.pending = utf8.AppendRune(c.pending, r)
	}
	c.last = r
	return nil
}
