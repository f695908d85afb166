package table

import (
	"archive/zip"
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/xuri/excelize/v2"
)

// openXLSX takes the first visible sheet that has the columns. Cells are read as the spreadsheet shows them.
func (t *Table) openXLSX(f File) error {
	z, err := zip.NewReader(f.Content, f.Content.Size())
	if err != nil {
		return brokenXLSX(err)
	}
	var size uint64
	for _, part := range z.File {
		if size += part.UncompressedSize64; max(size, part.UncompressedSize64) > uint64(f.Limit) {
			return ErrTooLarge
		}
	}
	book, err := excelize.OpenReader(io.NewSectionReader(f.Content, 0, f.Content.Size()))
	if err != nil {
		return brokenXLSX(err)
	}
	t.close = book.Close
	var names, others []string
	for _, sheet := range book.GetSheetList() {
		g := sheetGrid(book, sheet)
		h, err := findHeader(g, f.Known)
		if err != nil {
			return err
		}
		if visible, _ := book.GetSheetVisible(sheet); h.known && visible && t.rows == nil {
			t.useGrid(g, h, f.Known)
		} else if len(h.names) > 0 {
			if others = append(others, sheet); len(names) < 2 {
				names = h.names
			}
		}
	}
	if t.rows == nil {
		return &HeaderError{names}
	}
	if len(others) > 0 {
		t.Notes = append(t.Notes, fmt.Sprintf("only one sheet is read, and not %.40q: save any other as a file of its own",
			others))
	}
	rows := t.rows
	t.rows = func(w *writer) error { return cmp.Or(checkXML(z), rows(w)) }
	return nil
}

func brokenXLSX(err error) error {
	return fmt.Errorf("it is a damaged xlsx file (%w): save it again", err)
}

// checkXML reads the sheets and their texts to the end, because the library takes an error there for the last row.
func checkXML(z *zip.Reader) error {
	for _, part := range z.File {
		name := strings.ToLower(part.Name)
		if !strings.HasPrefix(name, "xl/worksheets/") && name != "xl/sharedstrings.xml" || !strings.HasSuffix(name, ".xml") {
			continue
		}
		r, err := part.Open()
		if err != nil {
			return brokenXLSX(err)
		}
		for d := xml.NewDecoder(r); err == nil; {
			_, err = d.Token()
		}
		if r.Close(); !errors.Is(err, io.EOF) {
			return brokenXLSX(err)
		}
	}
	return nil
}

func sheetGrid(book *excelize.File, sheet string) grid {
	return func(yield func([]string, error) bool) {
		rows, err := book.Rows(sheet)
		if err != nil {
			yield(nil, brokenXLSX(err))
			return
		}
		defer rows.Close()
		for rows.Next() {
			cells, err := rows.Columns()
			if err != nil {
				yield(nil, brokenXLSX(err))
				return
			}
			if !yield(cells, nil) {
				return
			}
		}
		if err := rows.Error(); err != nil {
			yield(nil, brokenXLSX(err))
		}
	}
}
