package text

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"slices"
	"unicode/utf8"
)

// ErrNotUTF8 is the error for text in another encoding.
var ErrNotUTF8 = errors.New("it is not valid UTF-8: save the file as UTF-8")

// Clean returns a reader of r's text with Unix line endings and without a byte order mark, so that the text doesn't
// depend on the editor. At invalid UTF-8, it fails and names the line.
func Clean(r io.Reader) io.Reader { return &cleanText{r: bufio.NewReader(r), last: -1} }

type cleanText struct {
	r       *bufio.Reader
	lines   int
	last    rune   // -1 at the start
	pending []byte // converted, but not yet read
}

func (c *cleanText) Read(p []byte) (n int, err error) {
	// Wait for input only while there is nothing to return, because a person may be typing.
	for err == nil && len(c.pending) < len(p) && (len(c.pending) == 0 || c.r.Buffered() > 0) {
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
		return fmt.Errorf("line %d: %w", c.lines+1, ErrNotUTF8)
	case r == '\ufeff' && c.last < 0, r == '\n' && c.last == '\r':
	case r == '\r', r == '\n':
		c.pending, c.lines = append(c.pending, '\n'), c.lines+1
	default:
		c.pending = utf8.AppendRune(c.pending, r)
	}
	c.last = r
	return nil
}
