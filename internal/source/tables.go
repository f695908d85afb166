package source

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"

	"shoal/internal/chat"
	"shoal/internal/setting"
	"shoal/internal/table"
)

var tableName = regexp.MustCompile(`(?i)\.(csv|tsv|tab)` + packedName)

// tableFormat returns the format of a file if it is a table. A text with another name than a table's is one only if
// its first row has columns that known accepts.
func tableFormat(path string, known func(names []string) bool) table.Format {
	is, head, err := peek(path)
	json, _ := isJSON(string(head))
	switch name := tableName.FindStringSubmatch(path); {
	case err != nil:
	case is.table != table.None:
		return is.table
	case is.what != "" || json:
	case name != nil && strings.EqualFold(name[1], "csv"):
		return table.CSV
	case name != nil:
		return table.TSV
	case is.plain || is.text != nil:
		row, _, _ := strings.Cut(strings.ReplaceAll(strings.TrimPrefix(string(head), byteOrderMark), "\r", "\n"), "\n")
		for _, separator := range ",;\t" {
			if names := strings.Split(strings.ReplaceAll(row, `"`, ""), string(separator)); len(names) > 1 && known(names) &&
				!slices.ContainsFunc(names, func(name string) bool { return known([]string{name}) }) {
				return table.CSV
			}
		}
	}
	return table.None
}

// knows returns a function that reports whether p can read a table with certain columns.
func knows(p chat.Parser) func([]string) bool {
	return func(names []string) bool { return p.FormOf(names) != nil }
}

// withTable opens a table and calls f with it.
func withTable(ctx context.Context, path string, format table.Format, known func([]string) bool,
	f func(*table.Table) error) error {
	st, err := os.Stat(path)
	if err != nil {
		return fmt.Errorf("data: %w", err)
	}
	limit := table.Limit(st.Size())
	in, is, err := openUpTo(ctx, path, limit)
	if err == nil && is.text != nil {
		in, err = in.decode(ctx, is)
	}
	if err != nil {
		return err
	}
	defer in.Close()
	t, err := table.Open(table.File{Format: format, Content: io.NewSectionReader(in, 0, in.size), Limit: limit,
		Known: known})
	if err == nil {
		defer t.Close()
		err = f(t)
	}
	if err != nil {
		return in.errorf("%w", err)
	}
	return nil
}

// tableForm returns the columns that a table is read by, or nil if it is no table or has no such columns.
func tableForm(path string, p chat.Parser) (form []string) {
	if format := tableFormat(path, knows(p)); format != table.None {
		withTable(context.Background(), path, format, knows(p), func(t *table.Table) error { // reading reports any error
			form = p.FormOf(t.Columns)
			return nil
		})
	}
	return form
}

// openTable converts a table to JSON Lines.
func openTable(ctx context.Context, path string, format table.Format, known func([]string) bool) (*recordFile, error) {
	file, s := &recordFile{table: true, limit: 2 * maxRecord}, newSpool(ctx)
	err := withTable(ctx, path, format, known, func(t *table.Table) error {
		err := t.WriteJSON(s)
		for _, note := range t.Notes {
			file.notes = append(file.notes, path+": "+note)
		}
		return err
	})
	if err != nil {
		s.discard()
		return nil, err
	}
	file.input = s.input(path)
	return file, nil
}

// openChats opens a file of JSON records, or a table.
func (f *Files) openChats(ctx context.Context, path string) (*recordFile, error) {
	if format := tableFormat(path, knows(f.parser())); format != table.None {
		file, err := openTable(ctx, path, format, knows(f.parser()))
		if header, ok := errors.AsType[*table.HeaderError](err); ok && len(header.Names) > 0 {
			err = fmt.Errorf("%w: %s", err, f.nameColumns(header.Names))
		}
		return file, err
	}
	in, err := openText(ctx, path)
	if err != nil {
		return nil, err
	}
	file := &recordFile{input: in, limit: f.maxRecord(), legacy: f.legacy}
	switch _, first := file.skip(0); {
	case pythonDict.MatchString(in.head()):
		err = in.errorf("it %s", isPython)
	case first != 0 && first != '{' && !meantAsJSON(path, in.head()):
		err = in.errorf("it holds no JSON objects and no table: give plain text as text:FILE, or %s", onePerLine)
	default:
		return file, nil
	}
	in.Close()
	return nil, err
}

// nameColumns tells the user how to say which of the keys or columns are to be learned.
func (f *Files) nameColumns(names []string) string {
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == "" })
	example := "QUESTION,ANSWER"
	if len(names) == 2 && len(names[0]+names[1]) < 50 && !strings.ContainsAny(names[0]+names[1], "\",'$`\\!?\n") {
		example = `"` + names[0] + "," + names[1] + `"`
	}
	if f.Columns != nil {
		return fmt.Sprintf("%.40q are not both among them", f.Columns)
	}
	return fmt.Sprintf("call two of them question and answer, or %s%s", setting.NameColumns, example)
}
