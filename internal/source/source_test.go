package source

import (
	"archive/zip"
	"bytes"
	"compress/gzip"
	"encoding/base64"
	"encoding/binary"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	japan "golang.org/x/text/encoding/japanese"
	"golang.org/x/text/encoding/korean"
	"golang.org/x/text/encoding/simplifiedchinese"
	"golang.org/x/text/encoding/traditionalchinese"

	"shoal/internal/cache"
	"shoal/internal/data"
)

const prose = "The harbour lay still. Größere Boote 🐟 kamen,\r\nand nobody said a word about it.\n"

// put writes the named files into a new folder and returns its path.
func put(t testing.TB, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		path := filepath.Join(dir, filepath.FromSlash(name))
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// contents opens f and returns the contents of the resulting data set's files.
func contents(t testing.TB, f Files) ([]string, *Set, error) {
	t.Helper()
	s, err := Open(t.Context(), f)
	if err != nil {
		return nil, nil, err
	}
	defer s.Close()
	if f.Parent != nil && s.Manifest().Files[0].Size < 1<<16 { // whatever a test reads must survive the cache
		throughCache(t, f, cache.At(t.TempDir()))
	}
	var list []string
	for i := range s.Manifest().Leaves {
		b, err := s.Chunk(t.Context(), i)
		if err != nil {
			t.Fatal(err)
		}
		file, offset, _ := s.Manifest().Place(i)
		for len(list) <= file {
			list = append(list, "")
		}
		if offset != int64(len(list[file])) {
			t.Fatalf("chunk %d is at %d of file %d", i, offset, file)
		}
		list[file] += string(b)
	}
	return list, s, nil
}

func zipped(t testing.TB, w func(io.Writer) (io.WriteCloser, error), text string) string {
	t.Helper()
	var b bytes.Buffer
	z, err := w(&b)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := io.WriteString(z, text); err != nil {
		t.Fatal(err)
	}
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

func gz(t testing.TB, text string) string {
	return zipped(t, func(w io.Writer) (io.WriteCloser, error) { return gzip.NewWriter(w), nil }, text)
}

func archive(t testing.TB, files ...string) string {
	t.Helper()
	var b bytes.Buffer
	z := zip.NewWriter(&b)
	for i := 0; i < len(files); i += 2 {
		w, err := z.Create(files[i])
		if err != nil {
			t.Fatal(err)
		}
		io.WriteString(w, files[i+1])
	}
	if err := z.Close(); err != nil {
		t.Fatal(err)
	}
	return b.String()
}

// in16 and in32 encode text as UTF-16 and UTF-32.
func in16(order binary.AppendByteOrder, text string) string {
	var b []byte
	for _, u := range utf16.Encode([]rune(text)) {
		b = order.AppendUint16(b, u)
	}
	return string(b)
}

func in32(order binary.AppendByteOrder, text string) string {
	var b []byte
	for _, r := range text {
		b = order.AppendUint32(b, uint32(r))
	}
	return string(b)
}

// numbers encodes n token ids as values of type T.
func numbers[T uint16 | int16 | uint32 | int32 | uint64 | int64 | float32](
	t testing.TB, order binary.ByteOrder, n int,
) string {
	t.Helper()
	var b bytes.Buffer
	for i := range n {
		if err := binary.Write(&b, order, T(id(i))); err != nil {
			t.Fatal(err)
		}
	}
	return b.String()
}

// id returns the i-th token id. As with GPT-2, most ids are small.
func id(i int) int {
	r := (i*7919 + i*i*31) % 50257
	if i%3 > 0 {
		r %= 1000
	}
	return r % 32000
}

func npy(descr, shape, content string) string {
	head := "{'descr': '" + descr + "', 'fortran_order': False, 'shape': " + shape + ", }"
	head += strings.Repeat(" ", 117-len(head)) + "\n"
	return "\x93NUMPY\x01\x00" + string(binary.LittleEndian.AppendUint16(nil, uint16(len(head)))) + head + content
}

func llmc(count int, content string) string {
	head := make([]byte, 1024)
	binary.LittleEndian.PutUint32(head, 20240520)
	binary.LittleEndian.PutUint32(head[4:], 1)
	binary.LittleEndian.PutUint32(head[8:], uint32(count))
	return string(head) + content
}

func unbase64(t testing.TB, text string) string {
	t.Helper()
	b, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// bz2 is "some text\n", compressed with bzip2 and encoded in base64.
const bz2 = "QlpoOTFBWSZTWRBpYvUAAANRgAAQQAACAoxAIAAiAxqEMCJy1xgeLuSKcKEgINLF6g=="

func TestTexts(t *testing.T) {
	long := strings.Repeat(prose, 20)
	for _, c := range []struct {
		name, file string
		want       string // the text, or "refused: " and part of the error
	}{
		{"UTF-8", long, long},
		{"empty", "", ""},
		{"UTF-8 with a mark", "\ufeff" + long, "\ufeff" + long},
		{"Latin-1", "gr\xf6\xdfer\r\n", "gr\xf6\xdfer\r\n"},
		{"an old end of file", "some text" + strings.Repeat(" more", 100) + "\x1a",
			"some text" + strings.Repeat(" more", 100) + "\x1a"},
		{"UTF-16", "\xff\xfe" + in16(binary.LittleEndian, long), long},
		{"UTF-16, big endian", "\xfe\xff" + in16(binary.BigEndian, long), long},
		{"UTF-16 without a mark", in16(binary.LittleEndian, long), long},
		{"UTF-16, big endian, without a mark", in16(binary.BigEndian, long), long},
		{"Cyrillic in UTF-16 without a mark", in16(binary.LittleEndian, "Море было тихо, и никто не сказал ни слова.\n"),
			"Море было тихо, и никто не сказал ни слова.\n"},
		{"UTF-32", "\xff\xfe\x00\x00" + in32(binary.LittleEndian, long), long},
		{"UTF-32, big endian", "\x00\x00\xfe\xff" + in32(binary.BigEndian, long), long},
		{"UTF-32 without a mark", in32(binary.LittleEndian, long), long},
		{"gzip", gz(t, long), long},
		{"gzip twice", gz(t, gz(t, long)), long},
		{"UTF-16 in gzip", gz(t, "\xff\xfe"+in16(binary.LittleEndian, long)), long},
		{"bzip2", unbase64(t, bz2), "some text\n"},
		{"zstd", zipped(t, func(w io.Writer) (io.WriteCloser, error) { return zstd.NewWriter(w) }, long), long},
		{"zip", archive(t, "a/", "", "a/text.txt", long, "__MACOSX/a/._text.txt", "x"), long},
		{"a text about bzip2", "BZh91 is how it begins. 1AY&SY\n", "BZh91 is how it begins. 1AY&SY\n"},
		{"a text about Parquet", "PAR1 is how it begins.\n", "PAR1 is how it begins.\n"},

		{"a cut gzip file", gz(t, long)[:60], "refused: gzip: damaged after"},
		{"zip with two files", archive(t, "a", long, "b", long),
			"refused: it is a zip archive of 2 files: unpack it and give the folder"},
		{"Word", archive(t, "[Content_Types].xml", "", "word/document.xml", ""),
			"refused: it is a Word document: save it as plain text"},
		{"an e-book", archive(t, "mimetype", "application/epub+zip"),
			"refused: it is an e-book or a LibreOffice document: save it as plain text"},
		{"PyTorch", archive(t, "archive/data.pkl", ""), "refused: it is a PyTorch file"},
		{"old Word", "\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1" + strings.Repeat("\x00", 600),
			"refused: it is a Word or Excel document, old or with a password: save it as plain text"},
		{"xz", "\xfd7zXZ\x00\x00\x04\xe6\xd6\xb4\x46\x02\x00", "refused: it is compressed with xz: unpack it with xz -dk"},
		{"tar in gzip", gz(t, "a.txt"+strings.Repeat("\x00", 252)+"ustar\x0000"+strings.Repeat("\x00", 248)+long),
			"refused: it is a tar archive: unpack it with tar -xf and give the folder"},
		{"PDF", "%PDF-1.7\n%\xe2\xe3\xcf\xd3\n", "refused: it is a PDF document: convert it with pdftotext"},
		{"RTF", "{\\rtf1\\ansi some text}", "refused: it is an RTF document: save it as plain text"},
		{"Parquet", "PAR1\x15\x04\x15\x00" + long, "refused: it is a Parquet file: give it as chat:FILE"},
		{"safetensors", "\x40\x00\x00\x00\x00\x00\x00\x00{\"a\":{\"dtype\":\"F32\"}}" + strings.Repeat("\x00", 64),
			"refused: it is a safetensors model, not data"},
		{"a picture", "\x89PNG\r\n\x1a\n\x00\x00\x00\x0dIHDR",
			"refused: it is a PNG picture: give the text or tokens to learn from"},
		{"MNIST's labels", string(append([]byte{0, 0, 8, 1, 0, 0, 0, 9}, make([]byte, 9)...)),
			"refused: it is an idx file, the format of MNIST: give the folder that it is in, as mnist:DIR"},
		{"a NumPy array", npy("<u2", "(600,)", numbers[uint16](t, binary.LittleEndian, 600)),
			"refused: it is a NumPy array: if it has token ids, give it as tokens:FILE"},
		{"token ids", numbers[uint16](t, binary.LittleEndian, 600),
			"refused: it holds multi-byte numbers, not text: if they are token ids, give it as tokens:FILE"},
		{"token ids of 32 bits", numbers[uint32](t, binary.LittleEndian, 600), "refused: it holds multi-byte numbers"},
		{"token ids of 64 bits", numbers[int64](t, binary.LittleEndian, 600), "refused: it holds multi-byte numbers"},
		{"token ids, big endian", numbers[uint16](t, binary.BigEndian, 600), "refused: it holds multi-byte numbers"},
	} {
		t.Run(c.name, func(t *testing.T) {
			path := filepath.Join(put(t, map[string]string{"file": c.file}), "file")
			got, _, err := contents(t, Files{Kind: "text", Paths: []string{path}})
			if want, refused := strings.CutPrefix(c.want, "refused: "); refused {
				if err == nil || !strings.Contains(err.Error(), "file: "+want) || strings.Contains(err.Error(), "\n") {
					t.Errorf("error is %v, want %q", err, want)
				}
				return
			}
			if err != nil || strings.Join(got, "|") != c.want {
				t.Errorf("read as %.200q, %v, want %.200q", got, err, c.want)
			}
		})
	}
}

// Text in legacy encodings is used unchanged. Binary data is rejected, wherever in the file it is.
func TestBytesThatAreNoText(t *testing.T) {
	random := make([]byte, 40000)
	rand.NewChaCha8([32]byte{1}).Read(random)
	quiet := make([]byte, 40000) // 8-bit audio
	for i := range quiet {
		quiet[i] = byte(128 + int(random[i])%20 - 10)
	}
	var even []byte
	for ids := rand.New(rand.NewPCG(1, 1)); len(even) < 40000; {
		even = binary.LittleEndian.AppendUint16(even, uint16(ids.IntN(50257)))
	}
	spread := string(even)
	long := strings.Repeat(prose, 3000)
	western := strings.Repeat("Größere Boote kamen, déjà vu, señor.\n", 900)
	russian := strings.Repeat("Море было тихо, и никто не сказал ни слова.\r\n", 900)
	japanese := strings.Repeat("港は静かだった。誰も一言も言わなかった。大きな船が来た。\n", 900)
	chinese := strings.Repeat("港口很安靜沒有人說一句話大船來了他們在岸邊等了很久很久才看見燈火", 9) + "\n"
	for _, c := range []struct {
		name, text string
		as         encoding.Encoding
	}{
		{"UTF-8", long, encoding.Nop},
		{"UTF-8 without spaces", strings.Repeat("港口很安靜", 9000), encoding.Nop},
		{"names with a zero between them",
			strings.Repeat("harbour.txt\x00größer.txt\x00a/long/name/of/a/file.txt\x00", 900) + " 🐟", encoding.Nop},
		{"an old end of file", strings.Repeat("some text\n", 1638) + "at all.\x1a", encoding.Nop},
		{"one long line", strings.Repeat("QUJDRA", 9000), encoding.Nop},
		{"Latin-1", western, charmap.ISO8859_1},
		{"Windows-1252", western + "“Yes” – €5\n", charmap.Windows1252},
		{"DOS", western, charmap.CodePage850},
		{"Macintosh", western, charmap.Macintosh},
		{"KOI8-R", russian, charmap.KOI8R},
		{"Windows-1251", russian, charmap.Windows1251},
		{"Thai", strings.Repeat("ท่าเรือเงียบสงบไม่มีใครพูดอะไรเลยสักคำ\n", 900), charmap.Windows874},
		{"Shift-JIS", japanese, japan.ShiftJIS},
		{"EUC-JP", japanese, japan.EUCJP},
		{"ISO-2022-JP", japanese, japan.ISO2022JP},
		{"Big5", strings.Repeat(chinese, 90), traditionalchinese.Big5},
		{"GB 18030", strings.Repeat(chinese, 90), simplifiedchinese.GB18030},
		{"EUC-KR", strings.Repeat("항구는 조용했고 아무도 말하지 않았다.\n", 900), korean.EUCKR},
	} {
		text, err := c.as.NewEncoder().String(c.text)
		if err != nil {
			t.Fatal(c.name, err)
		}
		path := filepath.Join(put(t, map[string]string{"file": text}), "file")
		if got, s, err := contents(t, Files{Kind: "text", Paths: []string{path}}); err != nil || got[0] != text ||
			len(s.Notes) > 0 {
			t.Errorf("%s is refused or changed: %v", c.name, err)
		}
		if kind, err := Guess([]string{path}); kind != "text" {
			t.Errorf("%s is detected as %q, %v", c.name, kind, err)
		}
	}
	const none = "its bytes don't look like text: " +
		"if they are token ids, give it as tokens:FILE; for other data, also set data.width: 8"
	for name, c := range map[string]struct{ file, want string }{
		"random bytes":  {string(random), none},
		"few of them":   {string(random[:300]), none},
		"zeros":         {string(make([]byte, 20000)), none},
		"quiet sound":   {string(quiet), none},
		"behind a text": {long[:20000] + string(random), none},
		"packed":        {gz(t, string(random)), none},
		"a Mobipocket": {strings.Repeat("\x00", 60) + "BOOKMOBI" + string(random),
			"it is an e-book: save it as plain text"},
		"lzma": {"\x5d\x00\x00\x80\x00" + string(random), "it is compressed with lzma: unpack it with xz -dk"},
		"MP3":  {"\xff\xfb\x90\x64\x00" + string(random), "it is sound: give the text or tokens to learn from"},
		"ids spread even": {spread,
			"it holds multi-byte numbers, not text: if they are token ids, give it as tokens:FILE"},
	} {
		path := filepath.Join(put(t, map[string]string{"file": c.file}), "file")
		f := Files{Kind: "text", Paths: []string{path}}
		if _, _, err := contents(t, f); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: error is %v, want %q", name, err, c.want)
		}
		was, err := data.NewLocal(t.Context(), "text", data.Part{Path: path, Bytes: []byte(c.file)})
		if err != nil {
			t.Fatal(err)
		}
		f.Began = &was.Manifest().Identity
		if got, _, err := contents(t, f); err != nil || got[0] != c.file {
			t.Errorf("%s: a run that began with them cannot resume: %v", name, err)
		}
		was.Close()
	}
	some := filepath.Join(put(t, map[string]string{"file": long + string(random[:17000])}), "file")
	if _, s, err := contents(t, Files{Kind: "text", Paths: []string{some}}); err != nil ||
		!strings.Contains(strings.Join(s.Notes, ""), "has parts that are not text") {
		t.Errorf("a text followed by binary data: %v", err)
	}
	ids := filepath.Join(put(t, map[string]string{"file": spread}), "file")
	if kind, err := Guess([]string{ids}); kind != "tokens" {
		t.Errorf("ids that are spread evenly are detected as %q, %v", kind, err)
	}
}

func TestTokens(t *testing.T) {
	const n = 600
	le, be := binary.LittleEndian, binary.BigEndian
	long := strings.Repeat("Nobody said a word.\n", 20)
	as16, as32 := numbers[uint16](t, le, n), numbers[uint32](t, le, n)
	letters := func(size int, order binary.AppendByteOrder) string { // character ids, whose high bytes are 0
		text := ""
		for i := range n {
			if size == 4 {
				text += string(order.AppendUint32(nil, uint32(i%65)))
			} else {
				text += string(order.AppendUint16(nil, uint16(i%65)))
			}
		}
		return text
	}
	wide, pairs := "", ""
	for i := range n {
		wide += string(le.AppendUint32(nil, uint32(65541+i)))
		pairs += string(le.AppendUint16(le.AppendUint16(nil, uint16(40000-i)), uint16(i%64)))
	}
	sparse := strings.Repeat("\x05\x01\x00\x00", 1<<18+8) + as16
	for _, c := range []struct {
		name, file     string
		want16, want32 string // the ids, "refused: " and part of the error, or "-" for anything
	}{
		{"16 bits", as16, as16, as32},
		{"32 bits", as32, as16, as32},
		{"64 bits, NumPy's default", numbers[int64](t, le, n), as16, as32},
		{"16 bits, big endian", numbers[uint16](t, be, n), as16, as32},
		{"32 bits, big endian", numbers[uint32](t, be, n), as16, as32},
		{"64 bits, big endian", numbers[uint64](t, be, n), as16, as32},
		{"letters of 16 bits", letters(2, le), letters(2, le), letters(4, le)},
		{"letters of 16 bits, big endian", letters(2, be), letters(2, le), letters(4, le)},
		{"numbers of a text's letters", in16(le, long), in16(le, long), in32(le, long)},
		{"letters of 32 bits", letters(4, le), letters(2, le), letters(4, le)},
		{"wide ids", wide, "refused: the id of token 0 is 65541, which does not fit in 16 bits: set data.width to 32", wide},
		{"ids in pairs of a large and a small one", pairs, pairs, "-"},
		{"zeros between ids at the beginning alone", sparse, sparse, "-"},
		{"ids that lzma files begin with", "\x5d\x00\x00\x00" + as32, "\x5d\x00" + as16, "\x5d\x00\x00\x00" + as32},
		{"ids that JPEG XL begins with", "\xff\x0a" + as16, "\xff\x0a" + as16, "\xff\x0a\x00\x00" + as32},
		{"ids that TGA begins with", "\x05\x00\x02\x00\x00\x00\x00\x00\x07\x00\x08\x00\x09\x00\x0a\x00\x08\x00" + as16,
			"\x05\x00\x02\x00\x00\x00\x00\x00\x07\x00\x08\x00\x09\x00\x0a\x00\x08\x00" + as16, "-"},
		{"zeros", string(make([]byte, 1000)), string(make([]byte, 1000)), string(make([]byte, 1000))},
		{"few", "\x01\x00\x00\x00\x02\x00\x00\x00", "\x01\x00\x00\x00\x02\x00\x00\x00", "\x01\x00\x00\x00\x02\x00\x00\x00"},
		{"cut short", as16[:n+1], as16[:n+1], as16[:n+1]},
		{"gzip", gz(t, as16), as16, as32},
		{".npy, uint16", npy("<u2", "(600,)", as16), as16, as32},
		{".npy, int64", npy("<i8", "(600,)", numbers[int64](t, le, n)), as16, as32},
		{".npy, big endian, in rows", npy(">i4", "(6, 100)", numbers[int32](t, be, n)), as16, as32},
		{".npz", archive(t, "ids.npy", npy("<i4", "(600,)", as32)), as16, as32},
		{"llm.c", llmc(n, as16), as16, as32},
		{"llm.c, 32 bits", llmc(n, as32), as16, as32},

		{".npy with fractions", npy("<f4", "(600,)", numbers[float32](t, le, n)),
			"refused: it is a NumPy array of type f4, but token ids are whole numbers: save them with astype(numpy.uint16)",
			"refused: it is a NumPy array of type f4"},
		{".npy of objects", npy("|O", "(600,)", ""), "refused: it is a NumPy array of non-numeric values",
			"refused: it is a NumPy array of"},
		{".npy, cut", npy("<u2", "(600,)", as16[:99]), "refused: its header promises more than its 227 bytes",
			"refused: its header promises"},
		{"a negative id", npy("<i8", "(2,)", "\x05\x00\x00\x00\x00\x00\x00\x00\x9c\xff\xff\xff\xff\xff\xff\xff"),
			"refused: token 1 is -100: ids begin at 0", "refused: token 1 is -100"},
		{"a wide id", npy("<u4", "(1,)", "\x00\x00\x01\x00"),
			"refused: the id of token 0 is 65536, which does not fit in 16 bits: set data.width to 32", "\x00\x00\x01\x00"},
		{"a text", prose, "refused: it is text, not token ids: give it as text:FILE", "refused: it is text"},
		{"a text in UTF-16", "\xff\xfe" + in16(le, prose), "refused: it is text", "refused: it is text"},
		{"a pickle", "\x80\x04\x95\x10\x00\x00\x00\x00\x00\x00\x00]\x94(K\x01K\x02e.",
			"refused: it is a Python pickle: write token ids with numpy.save", "refused: it is a Python pickle"},
	} {
		for width, want := range map[int]string{16: c.want16, 32: c.want32} {
			if want == "-" {
				continue
			}
			path := filepath.Join(put(t, map[string]string{"file": c.file}), "file")
			got, _, err := contents(t, Files{Kind: "tokens", Paths: []string{path}, Width: width, Vocab: 50257})
			if want, refused := strings.CutPrefix(want, "refused: "); refused {
				if err == nil || !strings.Contains(err.Error(), "file: "+want) || strings.Contains(err.Error(), "\n") {
					t.Errorf("%s, width %d: error is %v, want %q", c.name, width, err, want)
				}
				continue
			}
			if err != nil || strings.Join(got, "|") != want {
				t.Errorf("%s, width %d: %d bytes, %v, want %d: %.20q for %.20q",
					c.name, width, len(strings.Join(got, "|")), err, len(want), got, want)
			}
		}
	}
}

// A run started by an earlier release resumes with the same raw bytes.
func TestFilesAsTheyWere(t *testing.T) {
	text := strings.Repeat(prose, 20)
	for kind, file := range map[string]string{"text": gz(t, text), "tokens": numbers[int64](t, binary.LittleEndian, 600)} {
		path := filepath.Join(put(t, map[string]string{"file": file}), "file")
		was, err := data.NewLocal(t.Context(), kind, data.Part{Path: path, Bytes: []byte(file)})
		if err != nil {
			t.Fatal(err)
		}
		defer was.Close()
		f := Files{Kind: kind, Paths: []string{path}, Width: 32}
		now, _, err := contents(t, f)
		if err != nil || now[0] == file {
			t.Errorf("%s: a new run trains on the raw bytes, %v", kind, err)
		}
		f.Began = &was.Manifest().Identity
		if got, _, err := contents(t, f); err != nil || got[0] != file {
			t.Errorf("%s: the old run resumes with different bytes, %v", kind, err)
		}
		other := *f.Began
		other.Files = []data.File{{Name: kind, Size: int64(len(file))}}
		f.Began = &other
		if got, _, err := contents(t, f); err != nil || got[0] != now[0] {
			t.Errorf("%s: the run of another file gets these bytes, %v", kind, err)
		}
	}
}

// Large output goes to a temporary file, which is removed afterwards.
func TestSpool(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	t.Setenv("TMP", dir)
	s := newSpool(t.Context())
	s.limit = 100
	for range 30 {
		if _, err := io.WriteString(s, "some text\n"); err != nil {
			t.Fatal(err)
		}
	}
	if s.f == nil || s.b != nil {
		t.Fatal("300 bytes are kept in memory, want at most 100")
	}
	if err := s.setHeader([]byte("S")); err != nil {
		t.Fatal(err)
	}
	l, err := data.NewLocal(t.Context(), "text", s.input("file").Part)
	if err != nil {
		t.Fatal(err)
	}
	b, err := l.Chunk(t.Context(), 0)
	if err != nil || string(b) != "S"+strings.Repeat("some text\n", 30)[1:] {
		t.Errorf("read as %q, %v", b, err)
	}
	if err := l.Close(); err != nil {
		t.Error(err)
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("%v is left, %v", left, err)
	}
}

func FuzzTexts(f *testing.F) {
	for _, text := range []string{prose, gz(f, prose), in16(binary.LittleEndian, prose), archive(f, "a", prose),
		unbase64(f, bz2), npy("<u2", "(1,)", "ab"),
		"{\"text\": \"a\"}\n{\"text\": \"b\"}"} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		path := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
		for _, kind := range []string{"text", "tokens", "jsonl", "texts"} {
			s, err := Open(t.Context(), Files{Kind: kind, Paths: []string{path}, Width: 16})
			if err != nil {
				if strings.Contains(err.Error(), "\n") && !errors.Is(err, io.EOF) {
					t.Fatalf("%q has several lines", err)
				}
				continue
			}
			s.Close()
		}
	})
}
