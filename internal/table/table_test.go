package table

import (
	"archive/zip"
	"bytes"
	"encoding/csv"
	"encoding/json"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/parquet-go/parquet-go"
	"github.com/xuri/excelize/v2"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// read returns a table's rows and its notes.
func read(format Format, content string) (rows, notes string, err error) {
	size := int64(len(content))
	t, err := Open(File{Format: format, Content: io.NewSectionReader(strings.NewReader(content), 0, size), Limit: 1 << 20,
		Known: func(names []string) bool {
			return slices.Contains(names, "messages") || slices.Contains(names, "q") && slices.Contains(names, "a")
		}})
	if err != nil {
		return "", "", err
	}
	defer t.Close()
	var b strings.Builder
	err = t.WriteJSON(&b)
	return b.String(), strings.Join(t.Notes, "; "), err
}

func TestCSVAsPeopleSaveIt(t *testing.T) {
	const want = `{"q":"Où, \"là\"?","a":"1.50"} {"q":"b","a":"c\nd"}`
	const clean = "q,a\n\"Où, \"\"là\"\"?\",1.50\nb,\"c\nd\"\n"
	for content, note := range map[string]string{
		clean: "",
		"\ufeff" + strings.ReplaceAll(clean, "\n", "\r\n") + "\x1a":   "",
		strings.ReplaceAll(clean, "\n", "\r"):                         "",
		"sep=;\nq;a\n\"Où, \"\"là\"\"?\";1.50\nb;\"c\nd\"":            "",
		"q\ta\nOù, \"là\"?\t1.50\nb\t\"c\nd\"\n":                      "",
		"q, a\n\"Où, \"\"là\"\"?\" , 1.50 \n\n,\nq, a\nb, \"c\nd\"\n": "",
		",q,a,,\n,\"Où, \"\"là\"\"?\",1.50,,\n,b,\"c\nd\",,\n,,,,\n":  "",
		"|q|a|\n|---|---|\n|Où, \"là\"?|1.50|\n|b|\"c\nd\"|\n":        "",
		"My questions\nmade,today\n\n" + clean:                        "names are in row 4",
		strings.NewReplacer("ù", "\xf9", "à", "\xe0").Replace(clean):  `if "Où" looks wrong`,
	} {
		rows, notes, err := read(CSV, content)
		if got := strings.Join(strings.Fields(rows), " "); got != want || err != nil ||
			!strings.Contains(notes, note) || (note == "") != (notes == "") {
			t.Errorf("%q: %s, %q, %v", content, got, notes, err)
		}
	}
}

func TestBadRowsKeepTheirNumbers(t *testing.T) {
	rows, _, err := read(CSV, "q,a\n\nb,c,d\nb,#N/A\n\"b,c\nb,\"c\"\n\"b\" c,d\nb,\n")
	want := []string{"", "", `"it has more cells`, `"\"a\" has the error #N/A`, `"a quote is not closed`,
		`"its quotes don't match`, `{"q":"b"}`, ""}
	if got := strings.Split(rows, "\n"); err != nil || !slices.EqualFunc(got, want, strings.HasPrefix) {
		t.Errorf("%q, %v", got, err)
	}
}

func TestStrayQuotes(t *testing.T) {
	if _, notes, err := read(TSV, "q\ta\nb\t\"c\nd\t27\"\n"); !strings.Contains(notes, "may be stray, first at row 2") {
		t.Errorf("%q, %v", notes, err)
	}
}

func TestRefusedCSV(t *testing.T) {
	for content, want := range map[string]string{
		"":                                 "empty",
		"Title\nFrage;Antwort\nb;messages": `its columns are ["Frage" "Antwort"]`,
		"q,a\n\xcf\xf0\xe8\xe2\xe5\xf2,b":  "line 2 is not valid UTF-8", // Windows-1251
		"q,a\ncaf\x8e,b":                   "line 2 is not valid UTF-8", // Mac Roman
		"q,a\ncafé,b\ncaf\xe9,b":           "line 3 is not valid UTF-8",
	} {
		if rows, _, err := read(CSV, content); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %s, %v", content, rows, err)
		}
	}
}

type pair struct {
	Q string `json:"q" parquet:"q,dict"`
	A string `json:"a" parquet:"a"`
}

// saved returns rows as a file.
func saved(format Format, rows []pair) string {
	var b bytes.Buffer
	cells := [][]string{{"q", "a"}}
	for _, row := range rows {
		cells = append(cells, []string{row.Q, row.A})
	}
	switch format {
	case Parquet:
		must(0, parquet.Write(&b, rows, parquet.Compression(&parquet.Snappy)))
	case XLSX:
		book := excelize.NewFile()
		for i, row := range cells {
			must(0, book.SetSheetRow("Sheet1", must(excelize.CoordinatesToCellName(1, i+1)), &row))
		}
		must(0, book.Write(&b))
	default:
		w := csv.NewWriter(&b)
		w.Comma = map[Format]rune{CSV: ',', TSV: '\t'}[format]
		must(0, w.WriteAll(cells))
	}
	return b.String()
}

var formats = []Format{CSV, TSV, XLSX, Parquet}

func TestAllFormatsGiveTheSameRows(t *testing.T) {
	rng := rand.New(rand.NewPCG(42, 2))
	pieces := []string{",", ";", "\t", "|", `"`, "\n", " ", "é", "🐟", "<", "&", `\`, "=", "007"}
	cell := func() string {
		text := "x"
		for range rng.IntN(5) {
			text += pieces[rng.IntN(len(pieces))]
		}
		return text + "y"
	}
	for range 20 {
		var want []pair
		for range 1 + rng.IntN(40) {
			want = append(want, pair{cell(), cell()})
		}
		for _, format := range formats {
			rows, _, err := read(format, saved(format, want))
			var got []pair
			for d := json.NewDecoder(strings.NewReader(rows)); err == nil && d.More(); {
				got = append(got, pair{})
				err = d.Decode(&got[len(got)-1])
			}
			if err != nil || !slices.Equal(got, want) {
				t.Fatalf("format %d: %v\n got %q\nwant %q", format, err, got, want)
			}
		}
	}
}

// rezipped changes each part of a zip archive.
func rezipped(archive string, change func(part string) string) string {
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	for _, f := range must(zip.NewReader(strings.NewReader(archive), int64(len(archive)))).File {
		must(io.WriteString(must(w.Create(f.Name)), change(string(must(io.ReadAll(must(f.Open())))))))
	}
	must(0, w.Close())
	return b.String()
}

func TestSheets(t *testing.T) {
	book := excelize.NewFile()
	must(0, book.SetCellValue("Sheet1", "A1", "Read me"))
	for _, sheet := range []string{"Test", "Data"} {
		must(book.NewSheet(sheet))
		must(0, book.SetSheetRow(sheet, "B2", &[]any{"q", "a"}))
		must(0, book.SetSheetRow(sheet, "B4", &[]any{sheet, 0.25}))
	}
	must(0, book.SetCellStyle("Data", "C4", "C4", must(book.NewStyle(&excelize.Style{NumFmt: 9}))))
	must(0, book.SetRowVisible("Data", 4, false))
	must(0, book.SetCellFormula("Data", "C5", `"a"&"b"`))
	must(0, book.SetCalcProps(&excelize.CalcPropsOptions{FullCalcOnLoad: new(true)}))
	content := must(book.WriteToBuffer()).String()
	rows, notes, err := read(XLSX, content)
	if rows != "\n\n\n"+`{"q":"Data","a":"25%"}`+"\n"+`"\"a\" has the error `+noResult+"\"\n" ||
		!strings.Contains(notes, `not ["Sheet1" "Test"]`) || !strings.Contains(notes, "hidden rows are read too") {
		t.Errorf("%q, %q, %v", rows, notes, err)
	}
	cut := rezipped(content, func(part string) string { return strings.Replace(part, `<row r="4"`, `<row <r="4"`, 1) })
	if rows, _, err := read(XLSX, cut); err == nil || !strings.Contains(err.Error(), "damaged") {
		t.Errorf("a damaged sheet: %q, %v", rows, err)
	}
}

func TestParquetFromPyArrow(t *testing.T) {
	const want = `{"messages":[{"role":"user","content":"é","n":[1,2]},{"role":"assistant","content":"a","n":[]}],` +
		`"day":"2024-07-26","at":"2024-07-26 06:15:00","price":-1.50,"x":0.5,"ok":true,"picture":{"bytes":2}}` + "\n" +
		`{"note":"b"}` + "\n" + `{"messages":[],"ok":false}` + "\n"
	if rows, _, err := read(Parquet, string(must(os.ReadFile("testdata/pyarrow.parquet")))); rows != want {
		t.Errorf("%s, %v", rows, err)
	}
}

func TestPackedTables(t *testing.T) {
	for _, format := range []Format{XLSX, Parquet} {
		for _, rows := range [][]pair{
			slices.Repeat([]pair{{strings.Repeat("q", 30_000), "a"}}, 100), // the text is stored once
			slices.Repeat([]pair{{"q", "a"}}, map[Format]int{XLSX: 15_000, Parquet: 100_000}[format]),
		} {
			if _, _, err := read(format, saved(format, rows)); !errors.Is(err, ErrTooLarge) {
				t.Errorf("format %d, %d rows: %v", format, len(rows), err)
			}
		}
	}
}

// A damaged file gives lines of JSON or an error. It never crashes or hangs.
func TestDamagedTables(t *testing.T) {
	rng, tries := rand.New(rand.NewPCG(42, 3)), 300
	if testing.Short() {
		tries = 30
	}
	damage := func(content string) string {
		b := []byte(content)
		for range 1 + rng.IntN(3) {
			b[rng.IntN(len(b))] = []byte{byte(rng.Uint32()), 0xff, 0x7f, '"', '9'}[rng.IntN(5)]
		}
		return string(b)
	}
	for i, format := range append(formats, Parquet) {
		whole, refused := saved(format, []pair{{"b, c", "d\ne"}, {"b, c", `"f"`}}), 0
		if i == len(formats) {
			whole = string(must(os.ReadFile("testdata/pyarrow.parquet")))
		}
		for try := range tries {
			content := damage(whole)
			if format == XLSX && try%4 > 0 { // or the checksum would catch it
				content = rezipped(whole, func(part string) string { return []string{damage(part), part, part, part}[rng.IntN(4)] })
			}
			rows, _, err := read(format, content)
			if err != nil {
				refused++
				continue
			}
			for line := range strings.Lines(rows) {
				if line != "\n" && !json.Valid([]byte(line)) {
					t.Fatalf("%q gives %q", content, line)
				}
			}
		}
		if refused == 0 {
			t.Errorf("format %d: no damage was noticed", format)
		}
	}
}
