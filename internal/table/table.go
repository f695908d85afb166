// Package table reads CSV, TSV, xlsx and Parquet files, and writes their rows as JSON Lines.
//
// A table gives the same rows however a spreadsheet has saved it. The browser's peer doesn't link this package.
package table

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// A Format is a kind of file.
type Format int

const (
	None Format = iota
	CSV         // in any common dialect
	TSV         // the same, but if there is only one column, its commas are text
	XLSX
	Parquet
)

// A File is a table that is still to be read.
type File struct {
	Format  Format
	Content *io.SectionReader
	Limit   int64 // the most bytes that it may unpack to

	// Known reports whether a row has the names of the columns that are needed.
	Known func(names []string) bool
}

// Limit returns the most bytes that a table may unpack to, given its size on disk. Real ones grow tenfold.
func Limit(size int64) int64 { return max(32<<20, 100*size) }

// ErrTooLarge means that a table is above its Limit.
var ErrTooLarge = errors.New("it unpacks to over 100 times its size: if it isn't damaged, save it as plain CSV")

// A HeaderError means that no row has the names of the columns that are needed.
type HeaderError struct{ Names []string }

func (e *HeaderError) Error() string {
	if len(e.Names) == 0 {
		return "the table is empty"
	}
	return fmt.Sprintf("its columns are %.40q", e.Names[:min(len(e.Names), 10)])
}

// A Table is an open file whose columns are known.
type Table struct {
	Columns []string
	Notes   []string // for the user; complete after WriteJSON

	rows  func(w *writer) error
	close func() error
	limit int64
}

// Open finds a table's columns.
func Open(f File) (t *Table, err error) {
	defer damaged(&err)
	t = &Table{limit: f.Limit, close: func() error { return nil }}
	switch f.Format {
	case XLSX:
		err = t.openXLSX(f)
	case Parquet:
		err = t.openParquet(f)
	default:
		err = t.openCSV(f)
	}
	if err != nil {
		t.close()
		return nil, err
	}
	return t, nil
}

// Close deletes any temporary files.
func (t *Table) Close() error { return t.close() }

// damaged must be called with defer. The libraries may panic on a damaged file.
func damaged(err *error) {
	if r := recover(); r != nil {
		*err = fmt.Errorf("it is damaged (%.100v): save it again", r)
	}
}

// WriteJSON writes one line for each row, so that lines and rows have the same numbers. A row becomes an object
// without its empty cells, or an empty line if it has no data, or a string that says what is wrong with it.
func (t *Table) WriteJSON(to io.Writer) (err error) {
	defer damaged(&err)
	w := &writer{to: bufio.NewWriter(to), left: t.limit}
	if err := t.rows(w); err != nil {
		return err
	}
	return w.to.Flush()
}

// maxRow is the most bytes in a row.
const maxRow = 64 << 20

// A writer collects a row.
type writer struct {
	bytes.Buffer
	to   *bufio.Writer
	left int64
}

func (w *writer) text(s string) {
	quoted, _ := json.Marshal(s) // strings never fail
	w.Write(quoted)
}

// key begins a member of an object.
func (w *writer) key(name string) {
	if !bytes.HasSuffix(w.Bytes(), []byte("{")) {
		w.WriteByte(',')
	}
	w.text(name)
	w.WriteByte(':')
}

// endRow writes the row. cells counts too, because even empty ones take time.
func (w *writer) endRow(cells int) error {
	w.WriteByte('\n')
	if w.left -= int64(w.Len() + cells); w.left < 0 {
		return ErrTooLarge
	}
	_, err := w.WriteTo(w.to)
	return err
}

// A grid is one way to read a file: a sheet, or a text with some separator. A badRow doesn't end it.
type grid = iter.Seq2[[]string, error]

type badRow string

func (b badRow) Error() string { return string(b) }

// maxTitle is how many rows may come before the names of the columns.
const maxTitle = 30

// A header is the row with the names of the columns.
type header struct {
	row    int // from 0
	names  []string
	known  bool // if not, it is only the likeliest row
	titles int  // rows above it that are not empty
}

func findHeader(g grid, known func([]string) bool) (h header, _ error) {
	row, titles := -1, 0
	for cells, err := range g {
		if row++; row > maxTitle {
			break
		}
		if err != nil && !errors.As(err, new(badRow)) {
			return h, err
		}
		cells = clean(cells)
		// Below a row of several cells, one word such as "text" is more likely data than a name.
		alone := slices.ContainsFunc(cells, func(cell string) bool { return known([]string{cell}) })
		if len(cells) > 0 && known(cells) && (!alone || filled(h.names) < 2) {
			return header{row, cells, true, titles}, nil
		}
		if filled(cells) > filled(h.names) && filled(h.names) < 2 {
			h.names = cells
		}
		titles += min(1, len(cells))
	}
	return h, nil
}

func filled(cells []string) (n int) {
	for _, cell := range cells {
		n += min(1, len(cell))
	}
	return n
}

// clean removes what a spreadsheet doesn't show: empty cells at the end, and white space around a cell. A cell of
// several lines keeps its indentation.
func clean(cells []string) []string {
	unseen := func(r rune) bool { return unicode.IsSpace(r) || strings.ContainsRune("\ufeff\u200b\x1a\x00", r) }
	for i, cell := range cells {
		if cell == "" {
			continue
		}
		cell = strings.TrimLeft(strings.TrimRightFunc(lineEnds.Replace(cell), unseen), "\n\ufeff")
		if cells[i] = cell; !strings.Contains(cell, "\n") {
			cells[i] = strings.TrimLeftFunc(cell, unseen)
		}
	}
	for len(cells) > 0 && cells[len(cells)-1] == "" {
		cells = cells[:len(cells)-1]
	}
	return cells
}

var (
	lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")
	// cellError matches what spreadsheets in various languages show for a formula that fails.
	cellError = regexp.MustCompile(`^(#[¡¿]?[\p{Lu}/0]{3,9}[!?]|#N/[ABD]|#NV|Err:\d{3})$`)
	rule      = regexp.MustCompile(`^:?-{3,}:?$`) // below the header of a Markdown table
)

// noteOnce adds a note on a row, unless an earlier row has got the same.
func (t *Table) noteOnce(what string, row int) {
	if !slices.ContainsFunc(t.Notes, func(note string) bool { return strings.HasPrefix(note, what) }) {
		t.Notes = append(t.Notes, fmt.Sprintf("%s, first at row %d", what, row))
	}
}

// useGrid makes the rows of g after h the table's.
func (t *Table) useGrid(g grid, h header, known func([]string) bool) {
	t.Columns = h.names
	if h.titles > 0 {
		t.Notes = append(t.Notes, fmt.Sprintf("the columns' names are in row %d, and the text above it is left out", h.row+1))
	}
	t.rows = func(w *writer) error {
		row := -1
		for cells, err := range g {
			if err != nil && !errors.As(err, new(badRow)) {
				return err
			}
			width := len(cells)
			if row++; row > h.row && err == nil {
				err = t.writeCells(w, clean(cells), known)
			}
			if row > h.row && err != nil {
				w.Reset()
				w.text(err.Error())
			}
			if err := w.endRow(width); err != nil {
				return err
			}
		}
		return nil
	}
}

func (t *Table) writeCells(w *writer, cells []string, known func([]string) bool) error {
	if !slices.ContainsFunc(cells, func(cell string) bool { return cell != "" && !rule.MatchString(cell) }) ||
		slices.Equal(cells, t.Columns) { // joined files repeat the header
		return nil
	}
	w.WriteByte('{')
	for i, cell := range cells {
		if cell == "" {
			continue
		}
		name := fmt.Sprintf("column %d", i+1)
		if i < len(t.Columns) && t.Columns[i] != "" && slices.Index(t.Columns, t.Columns[i]) == i {
			name = t.Columns[i]
			if (cell == noResult || cellError.MatchString(cell)) && !known(slices.Delete(slices.Clone(t.Columns), i, i+1)) {
				return badRow(fmt.Sprintf("%.40q has the error %s", name, cell))
			}
		}
		w.key(name)
		if w.text(cell); w.Len() > maxRow {
			return errLongRow
		}
	}
	return w.WriteByte('}')
}

var errLongRow = badRow(fmt.Sprintf("it has more than %d MiB", maxRow>>20))
