package table

import (
	"bufio"
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"

	"shoal/internal/text"
)

// openCSV tries each separator, and takes the one that gives the widest header.
func (t *Table) openCSV(f File) error {
	whole := func() io.Reader { return io.NewSectionReader(f.Content, 0, f.Content.Size()) }
	word, err := westernWord(whole())
	if err != nil {
		return err
	}
	content := func() io.Reader { return text.Clean(whole()) }
	if word != "" {
		content = func() io.Reader { return text.Clean(charmap.Windows1252.NewDecoder().Reader(whole())) }
		t.Notes = append(t.Notes, fmt.Sprintf(
			`it is not UTF-8, so it is read as Windows-1252: if %q looks wrong, save it as "CSV UTF-8"`, word))
	}
	separators := ",;\t|"
	if f.Format == TSV {
		separators = "\t,;|"
	}
	var best header
	var separator rune
	for i, r := range separators {
		h, err := findHeader(t.csvGrid(content, r, 0), f.Known)
		if err != nil {
			return err
		}
		if i == 0 || h.known && !best.known || h.known == best.known && filled(h.names) > filled(best.names) {
			best, separator = h, r
		}
	}
	if !best.known {
		return &HeaderError{best.names}
	}
	t.useGrid(t.csvGrid(content, separator, best.row+1), best, f.Known)
	return nil
}

// westernWord returns "" if r is UTF-8, or else its first word with a letter of Windows-1252, which is what Excel calls
// "CSV" in the West. It fails if the bytes are unlikely in that encoding.
func westernWord(r io.Reader) (word string, err error) {
	const signs = "€…‘’‚“”„•–—™œŒšŠž" // the other characters from 0x80 to 0x9f are letters on an old Mac
	var current []rune
	var wide, odd, strange, run, line, firstLine int
	for b, found := bufio.NewReader(r), false; ; {
		c, n, err := b.ReadRune()
		if err != nil && !errors.Is(err, io.EOF) {
			return "", err
		}
		if c == utf8.RuneError && n == 1 {
			b.UnreadRune()
			raw, _ := b.ReadByte()
			c, found = charmap.Windows1252.DecodeByte(raw), true
			if odd, run = odd+1, run+1; run > 3 || raw < 0xa0 && !strings.ContainsRune(signs, c) ||
				strings.ContainsRune("¤¦¨¬¯¸¹þðýÞÐÝ", c) || strings.ContainsRune("³¿±¾", c) && len(current) > 1 {
				strange++
			}
			if odd == 1 {
				firstLine = line + 1
			}
		} else if run = 0; n > 1 {
			wide++
		}
		if word == "" && found && (err != nil || c < utf8.RuneSelf && !unicode.IsLetter(c)) {
			word = string(current)
		}
		if current = append(current, c); c < utf8.RuneSelf && !unicode.IsLetter(c) || len(current) > 40 && !found {
			current = current[:0]
		} else if len(current) > 40 {
			current = current[:40]
		}
		if c == '\n' {
			line++
		}
		if err != nil {
			break
		}
	}
	if odd > 0 && (10*wide > odd || 10*strange > odd) {
		return "", fmt.Errorf(`line %d is not valid UTF-8: save the table as "CSV UTF-8" or as xlsx`, firstLine)
	}
	return word, nil
}

// separatorLine is how Excel lets a file name its separator.
var separatorLine = regexp.MustCompile(`^"?sep=.?"?\n`)

// csvGrid reads a text as rows. headerRow counts from 1, and is 0 if it isn't known.
func (t *Table) csvGrid(content func() io.Reader, separator rune, headerRow int) grid {
	return func(yield func([]string, error) bool) {
		buffered := bufio.NewReader(content())
		head, _ := buffered.Peek(10) // any error comes again
		buffered.Discard(len(separatorLine.Find(head)))
		var seen bytes.Buffer // what r has read, from the current row on
		limited := &io.LimitedReader{R: io.TeeReader(buffered, &seen)}
		r := newCSV(limited, separator)
		for row, width := 0, 0; ; {
			limited.N = maxRow
			before := r.InputOffset()
			cells, err := r.Read()
			raw := string(seen.Next(int(r.InputOffset() - before)))
			switch {
			case limited.N == 0:
				yield(nil, fmt.Errorf("row %d has more than %d MiB: check its quotes", row+1, maxRow>>20))
				return
			case errors.Is(err, io.EOF):
				return
			}
			for ; strings.HasPrefix(raw, "\n"); raw = raw[1:] { // r skips empty lines
				if row++; !yield(nil, nil) {
					return
				}
			}
			if errors.As(err, new(*csv.ParseError)) {
				cells, err = looseCells(strings.TrimSuffix(raw, "\n"), separator, width)
			}
			if row++; row == headerRow {
				width = len(cells)
			} else if width > 0 && err == nil && len(cells) > width && len(clean(cells[width:])) > 0 {
				err = badRow(fmt.Sprintf("it has more cells than there are columns: put a text with %q in double quotes",
					string(separator)))
			} else if err == nil && looksLikeRows(raw, separator, width) {
				t.noteOnce("the lines of a quoted cell look like rows, so a quote may be stray", row)
			}
			if !yield(cells, err) {
				return
			}
		}
	}
}

// looksLikeRows reports whether a row has several lines, each with as many separators as a row.
func looksLikeRows(raw string, separator rune, width int) bool {
	lines := strings.Split(strings.TrimSuffix(raw, "\n"), "\n")
	return width > 1 && len(lines) > 1 && !slices.ContainsFunc(lines, func(line string) bool {
		return strings.Count(line, string(separator)) != width-1
	})
}

func newCSV(from io.Reader, separator rune) *csv.Reader {
	r := csv.NewReader(from)
	r.Comma, r.FieldsPerRecord = separator, -1
	r.TrimLeadingSpace = separator != '\t' // it would skip empty cells
	return r
}

// spacedQuote matches the end of a quoted cell with spaces after it.
var spacedQuote = regexp.MustCompile(`" +([,;\t|]|$)`)

// looseCells reads a row whose quotes break the rules, as when it was typed by hand, if there is no doubt about it.
func looseCells(raw string, separator rune, width int) ([]string, error) {
	if cells, err := newCSV(strings.NewReader(spacedQuote.ReplaceAllString(raw, `"$1`)), separator).Read(); err == nil {
		return cells, nil
	}
	if lines := strings.Count(raw, "\n"); lines > 0 {
		return nil, badRow(fmt.Sprintf("a quote is not closed, so the row takes %d lines", lines+1))
	}
	r := newCSV(strings.NewReader(raw), separator)
	if _, err := r.Read(); errors.Is(err, csv.ErrBareQuote) && !strings.Contains(raw, `\"`) {
		r = newCSV(strings.NewReader(raw), separator)
		r.LazyQuotes = true
		return r.Read()
	}
	if cells := strings.Split(raw, string(separator)); separator == '\t' && len(cells) == width {
		return cells, nil // many programs write TSV without any quoting
	}
	return nil, badRow(`its quotes don't match: put a cell in double quotes, and write a quote inside it as ""`)
}
