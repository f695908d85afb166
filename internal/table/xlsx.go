package table

import (
	"archive/zip"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"github.com/xuri/excelize/v2"
)

// openXLSX takes the first visible sheet that has the columns, and reads its cells as the spreadsheet shows them.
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
	book, err := excelize.OpenReader(io.NewSectionReader(f.Content, 0, f.Content.Size()),
		excelize.Options{ShortDatePattern: "yyyy-mm-dd"}) // the file doesn't say what its user's locale shows
	if err != nil {
		return brokenXLSX(err)
	}
	t.close = book.Close
	var names, others []string
	var chosen *sheet
	heldOut, rest := []string{}, []string{}
	for _, name := range book.GetSheetList() {
		if heldOutName.MatchString(name) {
			heldOut = append(heldOut, name)
		} else {
			rest = append(rest, name)
		}
	}
	for _, name := range append(rest, heldOut...) {
		s := &sheet{book: book, name: name}
		h, err := findHeader(s.rows, f.Known)
		if err != nil {
			return err
		}
		if visible, _ := book.GetSheetVisible(name); h.known && visible && chosen == nil {
			chosen = s
			t.useGrid(s.rows, h, f.Known)
		} else if len(h.names) > 0 {
			if others = append(others, name); len(names) < 2 {
				names = h.names
			}
		}
	}
	if chosen == nil {
		return &HeaderError{names}
	}
	if len(others) > 0 {
		t.Notes = append(t.Notes, fmt.Sprintf("the sheet %.40q is read, and not %.40q: save any other as a file of its own",
			chosen.name, others))
	}
	if styles := book.Styles; styles != nil && styles.NumFmts != nil {
		for _, f := range styles.NumFmts.NumFmt {
			if strings.Contains(f.FormatCode, "[<") || strings.Contains(f.FormatCode, "[>") {
				t.Notes = append(t.Notes, fmt.Sprintf("numbers in the format %.60q may be read unlike they are shown: "+
					"if they are learned, save the sheet as CSV", f.FormatCode))
				break
			}
		}
	}
	rows := t.rows
	t.rows = func(w *writer) error {
		formulas, err := checkXML(z)
		if err != nil {
			return err
		}
		props, _ := book.GetCalcProps() // it only fails if the workbook can't be opened
		chosen.table, chosen.stale = t, formulas && props.FullCalcOnLoad != nil && *props.FullCalcOnLoad
		return rows(w)
	}
	return nil
}

var heldOutName = regexp.MustCompile(`(?i)^(val|valid|validation|dev|eval|test)\b`)

func brokenXLSX(err error) error {
	return fmt.Errorf("it is a damaged xlsx file (%w): save it again", err)
}

// checkXML reads the sheets and their texts to the end, because the library takes an error there for the last row.
func checkXML(z *zip.Reader) (formulas bool, _ error) {
	for _, part := range z.File {
		name := strings.ToLower(part.Name)
		if !strings.HasPrefix(name, "xl/worksheets/") && name != "xl/sharedstrings.xml" || !strings.HasSuffix(name, ".xml") {
			continue
		}
		r, err := part.Open()
		if err != nil {
			return false, brokenXLSX(err)
		}
		for d := xml.NewDecoder(r); err == nil; {
			var token xml.Token
			token, err = d.Token()
			element, _ := token.(xml.StartElement)
			formulas = formulas || element.Name.Local == "f"
		}
		if r.Close(); !errors.Is(err, io.EOF) {
			return false, brokenXLSX(err)
		}
	}
	return formulas, nil
}

type sheet struct {
	book  *excelize.File
	name  string
	table *Table // gets the notes, once the sheet is chosen
	stale bool   // a program has written formulas without their results
}

const noResult = "of a formula that was never calculated: open the file in a spreadsheet and save it"

// rows is a grid.
func (s *sheet) rows(yield func([]string, error) bool) {
	rows, err := s.book.Rows(s.name)
	if err != nil {
		yield(nil, brokenXLSX(err))
		return
	}
	defer rows.Close()
	for row := 1; rows.Next(); row++ {
		hidden := rows.GetRowOpts().Hidden
		cells, err := rows.Columns()
		if err != nil {
			yield(nil, brokenXLSX(err))
			return
		}
		if hidden && len(cells) > 0 && s.table != nil {
			s.table.noteOnce("hidden rows are read too", row)
		}
		for i := 0; s.stale && i < len(cells); i++ {
			if cells[i] != "" && cells[i] != "0" {
				continue
			}
			name, _ := excelize.CoordinatesToCellName(i+1, row) // the library has just read this cell
			if formula, _ := s.book.GetCellFormula(s.name, name); formula != "" {
				cells[i] = noResult
			}
		}
		if !yield(cells, nil) {
			return
		}
	}
	if err := rows.Error(); err != nil {
		yield(nil, brokenXLSX(err))
	}
}
