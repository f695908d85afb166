package table

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"math/big"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/klauspost/compress/zstd"
	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/encoding/thrift"
	"github.com/parquet-go/parquet-go/format"
)

func (t *Table) openParquet(f File) error {
	file, err := parquet.OpenFile(f.Content, f.Content.Size(), parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true))
	if err != nil {
		return brokenParquet(err)
	}
	for _, c := range file.Root().Columns() {
		t.Columns = append(t.Columns, c.Name())
	}
	if !f.Known(t.Columns) {
		return &HeaderError{t.Columns}
	}
	t.rows = func(w *writer) error {
		if err := checkPages(f, file.Metadata()); err != nil {
			return err
		}
		for _, group := range file.RowGroups() {
			if err := writeGroup(w, file.Root(), group); err != nil {
				return err
			}
		}
		return nil
	}
	return nil
}

func brokenParquet(err error) error {
	return fmt.Errorf("it is a damaged Parquet file (%.200v): download or write it again", err)
}

// Limits of a page, which the library holds in memory. Writers aim for 1 MiB.
const maxPage, maxPageValues = 256 << 20, 1 << 23

// checkPages reads the header of each page, because the library allocates whatever these ask for.
func checkPages(f File, meta *format.FileMetaData) error {
	const valueBytes = 8 // the least that a value takes as JSON, with its key
	left := f.Limit
	for _, group := range meta.RowGroups {
		for _, chunk := range group.Columns {
			c := &chunk.MetaData
			at := c.DataPageOffset
			if c.DictionaryPageOffset != 0 {
				at = c.DictionaryPageOffset
			}
			for end := min(at+c.TotalCompressedSize, f.Content.Size()); at < end; {
				var h format.PageHeader
				section := io.NewSectionReader(f.Content, at, end-at)
				rest := bufio.NewReader(section)
				if err := thrift.NewDecoder(new(thrift.CompactProtocol).NewReader(rest)).Decode(&h); err != nil {
					return brokenParquet(err)
				}
				size := int64(h.UncompressedPageSize)
				values := int64(max(h.DataPageHeader.V.NumValues, h.DataPageHeaderV2.V.NumValues,
					h.DictionaryPageHeader.V.NumValues))
				read, _ := section.Seek(0, io.SeekCurrent) // never fails
				at += read - int64(rest.Buffered()) + int64(h.CompressedPageSize)
				if h.CompressedPageSize < 0 || size < 0 || at > end || claimedSize(rest, c.Codec, &h) > uint64(size) {
					return brokenParquet(errors.New("the sizes of a page don't agree"))
				}
				if left -= max(size, values*valueBytes); left < 0 {
					return ErrTooLarge
				}
				if size > maxPage || values > maxPageValues {
					return fmt.Errorf("it has a page of over %d MiB or %d values: write it with smaller row groups",
						maxPage>>20, maxPageValues)
				}
			}
		}
	}
	return nil
}

// claimedSize returns the size that a page's compressed data names for itself, or 0.
func claimedSize(page *bufio.Reader, codec format.CompressionCodec, h *format.PageHeader) (size uint64) {
	v2 := h.DataPageHeaderV2.V
	levels := v2.RepetitionLevelsByteLength + v2.DefinitionLevelsByteLength
	if v2.IsCompressed.Valid && !v2.IsCompressed.V || levels >= h.CompressedPageSize {
		return 0
	}
	page.Discard(int(levels)) // the library reports any error
	head, _ := page.Peek(zstd.HeaderMaxSize)
	var frame zstd.Header
	if codec == format.Snappy {
		size, _ = binary.Uvarint(head)
	} else if codec == format.Zstd && frame.Decode(head) == nil {
		size = frame.FrameContentSize
	}
	return size
}

func writeGroup(w *writer, root *parquet.Column, group parquet.RowGroup) error {
	rows := group.Rows()
	defer rows.Close()
	batch, a := make([]parquet.Row, 16), assembler{writer: w}
	for done := int64(0); ; {
		n, err := rows.ReadRows(batch)
		for _, row := range batch[:n] {
			a.leaves, a.bad = a.leaves[:0], nil
			row.Range(func(_ int, values []parquet.Value) bool {
				a.leaves = append(a.leaves, values)
				return true
			})
			if a.object(root); a.bad != nil {
				w.Reset()
				w.text(a.bad.Error())
			}
			if err := w.endRow(len(row)); err != nil {
				return err
			}
		}
		switch done += int64(n); {
		case errors.Is(err, io.EOF) && done == group.NumRows():
			return nil
		case errors.Is(err, io.EOF), err == nil && n == 0:
			return brokenParquet(fmt.Errorf("a row group has %d of its %d rows", done, group.NumRows()))
		case err != nil:
			return brokenParquet(err)
		}
	}
}

// An assembler writes a row as JSON. The library's own would lose the order of keys, which templates print.
type assembler struct {
	*writer
	leaves [][]parquet.Value // the values that are left, for each leaf of the schema
	bad    error
}

// next returns the values that are left in the first leaf below c.
func (a *assembler) next(c *parquet.Column) []parquet.Value {
	for !c.Leaf() {
		c = c.Columns()[0]
	}
	return a.leaves[c.Index()]
}

// missing reports whether c is null or an empty list. If so, it drops the values that stand for that.
func (a *assembler) missing(c *parquet.Column) bool {
	if a.next(c)[0].DefinitionLevel() >= c.MaxDefinitionLevel() {
		return false
	}
	if c.Leaf() {
		a.leaves[c.Index()] = a.leaves[c.Index()][1:]
	}
	for _, inner := range c.Columns() {
		a.missing(inner)
	}
	return true
}

func (a *assembler) object(c *parquet.Column) {
	a.WriteByte('{')
	for _, field := range c.Columns() {
		before := a.Len()
		a.key(field.Name())
		start := a.Len()
		a.field(field)
		if value := string(a.Bytes()[start:min(a.Len(), start+5)]); value == "null" || value == `""` && c.Depth() == 0 {
			a.Truncate(before)
		}
	}
	a.WriteByte('}')
}

func (a *assembler) field(c *parquet.Column) {
	switch missing := a.missing(c); {
	case missing && c.Repeated():
		a.WriteString("[]")
	case missing:
		a.WriteString("null")
	case c.Repeated():
		a.WriteByte('[')
		for a.value(c); len(a.next(c)) > 0 && a.next(c)[0].RepetitionLevel() >= c.MaxRepetitionLevel(); a.value(c) {
			a.WriteByte(',')
		}
		a.WriteByte(']')
	default:
		a.value(c)
	}
}

// wrappers are the names of the levels that Parquet puts between a list and its items.
var wrappers = strings.Fields("list array bag element item array_element")

func (a *assembler) value(c *parquet.Column) {
	switch inner := c.Columns(); {
	case c.Leaf():
		if a.bad == nil {
			a.scalar(c, a.leaves[c.Index()][0])
		}
		if a.leaves[c.Index()] = a.leaves[c.Index()][1:]; a.Len() > maxRow {
			a.bad = errLongRow
		}
	case len(inner) == 1 && (c.Repeated() || inner[0].Repeated()) && slices.Contains(wrappers, inner[0].Name()):
		a.field(inner[0])
	default:
		a.object(c)
	}
}

func (a *assembler) scalar(c *parquet.Column, v parquet.Value) {
	var logical format.LogicalTypeValue
	if t := c.Type().LogicalType(); t != nil {
		logical = t.Value
	}
	switch t := logical.(type) {
	case *format.DateType:
		a.text(time.Unix(0, 0).UTC().AddDate(0, 0, int(v.Int32())).Format(time.DateOnly))
	case *format.TimestampType:
		a.text(timeOf(v, t.Unit).Format(time.DateTime + ".999999999"))
	case *format.TimeType:
		a.text(timeOf(v, t.Unit).Format(time.TimeOnly + ".999999999"))
	case *format.DecimalType:
		a.decimal(v, t.Scale)
	default:
		a.physical(c, v)
	}
}

func timeOf(v parquet.Value, unit format.TimeUnit) time.Time {
	switch unit.Value.(type) {
	case *format.MilliSeconds:
		return time.UnixMilli(v.Int64()).UTC()
	case *format.MicroSeconds:
		return time.UnixMicro(v.Int64()).UTC()
	}
	return time.Unix(0, v.Int64()).UTC()
}

func (a *assembler) decimal(v parquet.Value, scale int32) {
	const maxDigits = 76
	n := new(big.Int)
	if v.Kind() == parquet.Int32 || v.Kind() == parquet.Int64 {
		n.SetString(v.String(), 10)
	} else if b := v.ByteArray(); len(b) > 0 && b[0] >= 0x80 { // two's complement
		n.Sub(n.SetBytes(b), new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))))
	} else {
		n.SetBytes(b)
	}
	scale = min(max(scale, 0), maxDigits)
	unit := new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(scale)), nil)
	a.WriteString(new(big.Rat).SetFrac(n, unit).FloatString(int(scale)))
}

func (a *assembler) physical(c *parquet.Column, v parquet.Value) {
	switch kind := v.Kind(); {
	case kind == parquet.Boolean, kind == parquet.Int32, kind == parquet.Int64:
		a.WriteString(v.String())
	case kind == parquet.Float:
		a.float(float64(v.Float()), 32)
	case kind == parquet.Double:
		a.float(v.Double(), 64)
	case kind == parquet.ByteArray && utf8.Valid(v.ByteArray()):
		a.text(string(v.ByteArray()))
	case kind == parquet.ByteArray && c.Type().LogicalType() != nil:
		a.bad = badRow(fmt.Sprintf("%.40q is not valid UTF-8", c.Path()[0]))
	default: // such as a picture; its column is seldom needed
		fmt.Fprintf(a, `{"bytes":%d}`, len(v.Bytes()))
	}
}

func (a *assembler) float(f float64, bits int) {
	if math.IsNaN(f) || math.IsInf(f, 0) {
		a.WriteString("null")
	} else {
		a.WriteString(strconv.FormatFloat(f, 'f', -1, bits))
	}
}
