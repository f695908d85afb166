package source

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"
)

const (
	byteOrderMark = "\ufeff"
	jsonSpace     = " \t\r\n"
)

// maxRecord is the most bytes in a JSON value, which is read into memory.
const maxRecord, maxLegacyRecord = 64 << 20, 1 << 30

// A recordFile holds JSON Lines or a JSON list. It may have been made from a table.
type recordFile struct {
	*input
	table  bool
	notes  []string
	limit  int64
	legacy bool

	mended bool
	lines  *bufio.Reader // reads on from at, which is on line
	at     int64
	line   int
}

// place names a line for the user.
func (r *recordFile) place(line int) string {
	if r.table {
		return fmt.Sprint("row ", line)
	}
	return fmt.Sprint("line ", line)
}

// filler matches what may stand around records and means nothing: commas, the marks of joined files, and the fence of
// a block of code.
var filler = regexp.MustCompile("^(?:[ \t\r\n,\x1a\ufeff]|```[a-zA-Z]*)*")

// skip returns the offset of the first byte from offset on that isn't filler, and that byte, or 0 at the end.
func (r *recordFile) skip(offset int64) (int64, byte) {
	for b := make([]byte, 256); ; {
		n, _ := r.ReadAt(b, offset) // any error comes again
		skipped := len(filler.Find(b[:n]))
		if offset += int64(skipped); n == 0 {
			return offset, 0
		} else if skipped == 0 {
			return offset, b[0]
		}
	}
}

// each calls f with each value, or with what is wrong in its place. After a broken line, it goes on with the next.
func (r *recordFile) each(ctx context.Context, f func(line int, value []byte, bad error) error) error {
	start, first := r.skip(0)
	list := first == '[' && (r.legacy || !r.listPerLine(start))
	for done := int64(-1); start < r.size; {
		limited := &io.LimitedReader{R: r.from(start), N: r.limit}
		d := json.NewDecoder(limited)
		if list {
			d.Token() // the bracket
		}
		var offset int64
		var bad error
		for bad == nil {
			if err := ctx.Err(); err != nil {
				return err
			}
			more := d.More()
			if offset = start + d.InputOffset(); !more && list {
				return r.endList(d, start)
			}
			var value json.RawMessage
			if limited.N = r.limit; !more {
				bad = errors.New("unexpected text: " + onePerLine)
			} else if bad = r.explain(d.Decode(&value), limited.N == 0); bad == nil && offset > done {
				if err := f(r.lineAt(offset), value, nil); err != nil {
					return err
				}
				done = offset
			}
		}
		if at, _ := r.skip(offset); !list && (at > offset || at >= r.size) {
			start = at
			continue
		}
		if changed, err := r.mend(ctx); err != nil {
			return err
		} else if changed {
			if !list {
				start = offset
			}
			continue
		}
		if list {
			return r.errorf("%s: %w", r.place(r.lineAt(offset)), bad)
		}
		if err := f(r.lineAt(offset), nil, bad); err != nil {
			return err
		}
		start = r.nextRecord(offset)
	}
	return nil
}

// listPerLine reports whether the first line is a whole list, and another one follows it.
func (r *recordFile) listPerLine(start int64) bool {
	line, _ := bufio.NewReader(io.LimitReader(r.from(start), maxChat)).ReadBytes('\n') // any error comes again
	_, next := r.skip(start + int64(len(line)))
	return next == '[' && json.Valid(line)
}

func (r *recordFile) explain(err error, tooLong bool) error {
	switch {
	case tooLong:
		return fmt.Errorf("it has more than %d MiB", r.limit>>20)
	case errors.Is(err, io.ErrUnexpectedEOF):
		return errors.New("the JSON is incomplete: the file may be cut short")
	case err != nil:
		return fmt.Errorf("it is not JSON (%w)", err)
	}
	return nil
}

func (r *recordFile) endList(d *json.Decoder, start int64) error {
	if r.legacy { // it ignored what follows a list of texts
		return nil
	}
	if _, err := d.Token(); err != nil {
		return r.errorf("its list has no closing ]: the file may be cut short")
	}
	if end, _ := r.skip(start + d.InputOffset()); end < r.size {
		return r.errorf("line %d: unexpected text: %s", r.lineAt(end), onePerLine)
	}
	return nil
}

// nextRecord returns the start of the first line after offset that doesn't continue the record there. Such a line is
// indented further than that record, or closes it.
func (r *recordFile) nextRecord(offset int64) int64 {
	before := make([]byte, min(offset, 80))
	r.ReadAt(before, offset-int64(len(before))) // it has just been read
	depth := len(before) - len(bytes.TrimRight(before, " \t"))
	b, indent := bufio.NewReader(r.from(offset)), -1
	for ; ; offset++ {
		switch c, err := b.ReadByte(); {
		case err != nil:
			return r.size
		case c == '\n' || c == '\r':
			indent = 0
		case indent < 0:
		case c == ' ' || c == '\t':
			indent++
		case indent <= depth && !strings.ContainsRune(`}]"`, rune(c)):
			return offset
		default:
			indent = -1
		}
	}
}

// mend replaces NaN, which Python writes for an empty cell, with null. It does so once, and only if it is needed, since
// that copies the file. Valid JSON keeps its offsets.
func (r *recordFile) mend(ctx context.Context) (changed bool, err error) {
	if r.mended {
		return false, nil
	}
	r.mended = true
	if found, err := replaceNaN(io.Discard, r.from(0)); !found || err != nil {
		return false, err
	}
	in, err := r.convert(ctx, func(w io.Writer) error {
		_, err := replaceNaN(w, r.from(0))
		return err
	})
	if err == nil {
		r.input, r.lines = in, nil
	}
	return true, err
}

func replaceNaN(to io.Writer, from io.Reader) (found bool, err error) {
	r, w := bufio.NewReader(from), bufio.NewWriter(to)
	for quoted, escaped := false, false; ; {
		c, err := r.ReadByte()
		if errors.Is(err, io.EOF) {
			return found, w.Flush()
		} else if err != nil {
			return found, err
		}
		if c == 'N' && !quoted {
			if rest, _ := r.Peek(2); string(rest) == "aN" {
				r.Discard(2)
				w.WriteString("null")
				found = true
				continue
			}
		}
		w.WriteByte(c)
		quoted = c != '\n' && quoted != (c == '"' && !escaped)
		escaped = c == '\\' && !escaped
	}
}

// lineAt returns the line of the first value that starts at or after offset. Offsets must not decrease.
func (r *recordFile) lineAt(offset int64) int {
	if r.lines == nil {
		r.lines, r.at, r.line = bufio.NewReader(r.from(0)), 0, 1
	}
	for ; ; r.at++ {
		next, _ := r.lines.Peek(2)
		if len(next) == 0 || r.at >= offset && strings.IndexByte(jsonSpace+",", next[0]) < 0 {
			return r.line
		}
		if next[0] == '\n' || next[0] == '\r' && string(next) != "\r\n" {
			r.line++
		}
		r.lines.Discard(1)
	}
}

const onePerLine = `write one object per line, as in {"messages": [...]}`

const (
	useKnownKeys = `put the text under the key "text", or use "prompt" and "completion" to fine-tune on answers`
	isPython     = "has Python's single quotes, which are not JSON: write each record with json.dumps, not str"
)

var (
	pythonDict = regexp.MustCompile(`^\x{feff}?\s*(\[\s*)?\{\s*'[^']*'\s*:`)
	jsonName   = regexp.MustCompile(`(?i)\.(jsonl?|ndjson)` + packedName)
)

const packedName = `(\.(gz|bz2|zst|zip))?$`

// meantAsJSON reports whether a file's name or start suggests JSON, valid or not.
func meantAsJSON(path, head string) bool {
	json, _ := isJSON(head)
	return json || pythonDict.MatchString(head) || jsonName.MatchString(path)
}
