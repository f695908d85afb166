package source

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
	"unicode/utf8"

	"shoal/internal/text"
)

const (
	byteOrderMark = "\ufeff"
	jsonSpace     = " \t\r\n"
)

// eachRecord reads a file that holds JSON Lines or a JSON array, and calls f with each value and its offset. Errors
// include the line number.
func (in *input) eachRecord(f func(offset int64, value []byte) error) error {
	head := in.head()
	body := strings.TrimLeft(head, byteOrderMark+jsonSpace)
	start, list := int64(len(head)-len(body)), strings.HasPrefix(body, "[")
	switch {
	case pythonDict.MatchString(head):
		return in.errorf("it %s", isPython)
	case body != "" && body[0] != '{' && !meantAsJSON(in.Path, head):
		return in.errorf("it holds no JSON objects: give plain text as text:FILE, or %s", onePerLine)
	}
	limited := &io.LimitedReader{R: in.from(start), N: maxLine}
	d := json.NewDecoder(limited)
	if list {
		if _, err := d.Token(); err != nil {
			return in.errorf("%w", err)
		}
	}
	for d.More() {
		offset := start + d.InputOffset()
		value, err := nextRecord(d, limited)
		if err == nil {
			err = f(offset, value)
		}
		if err != nil {
			return in.errorf("line %d: %w", in.lineAt(offset), err)
		}
	}
	if list {
		if _, err := d.Token(); err != nil {
			return in.errorf("its list has no closing ]: the file may be cut short")
		}
	}
	end := start + d.InputOffset()
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return in.errorf("line %d: unexpected text: %s", in.lineAt(end), onePerLine)
	}
	return nil
}

const onePerLine = `write one object per line, as in {"messages": [...]}`

const (
	useKnownKeys = `put the text under the key "text", or use "prompt" and "completion" to fine-tune on answers`
	isPython     = "has Python's single quotes, which are not JSON: write each record with json.dumps, not str"
)

var (
	pythonDict = regexp.MustCompile(`^\x{feff}?\s*(\[\s*)?\{\s*'[^']*'\s*:`)
	jsonName   = regexp.MustCompile(`(?i)\.(jsonl?|ndjson)(\.(gz|bz2|zst|zip))?$`)
)

// meantAsJSON reports whether a file's name or start suggests JSON, valid or not.
func meantAsJSON(path, head string) bool {
	json, _ := isJSON(head)
	return json || pythonDict.MatchString(head) || jsonName.MatchString(path)
}

// nextRecord reads a value from d, which reads from limited.
func nextRecord(d *json.Decoder, limited *io.LimitedReader) (value json.RawMessage, err error) {
	limited.N = maxLine
	switch err := d.Decode(&value); {
	case limited.N == 0:
		return nil, fmt.Errorf("it has more than %d bytes", maxLine)
	case errors.Is(err, io.ErrUnexpectedEOF):
		return nil, errors.New("the JSON is incomplete: the file may be cut short")
	case err != nil:
		return nil, fmt.Errorf("it is not JSON (%w): %s", err, onePerLine)
	case !utf8.Valid(value):
		return nil, text.ErrNotUTF8
	}
	return value, nil
}

// lineAt returns the line number of the first value that starts at or after offset.
func (in *input) lineAt(offset int64) int {
	r, line := bufio.NewReader(in.from(0)), 1
	for at := int64(0); ; at++ {
		c, err := r.ReadByte()
		if err != nil || at >= offset && strings.IndexByte(jsonSpace+",", c) < 0 {
			return line
		}
		if c == '\n' {
			line++
		}
	}
}
