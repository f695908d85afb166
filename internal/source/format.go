package source

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"regexp"
	"slices"
	"unicode"
	"unicode/utf16"
	"unicode/utf8"

	"golang.org/x/text/encoding"
	utf "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/encoding/unicode/utf32"

	"shoal/internal/table"
)

// A format is a file's type, as detected from its first bytes. The zero value means unknown bytes.
type format struct {
	what   string // description for messages; empty for text and raw numbers
	advice string // what the user should do if text was expected

	unpack  func(in *input) (io.Reader, error) // set if the file is compressed
	text    encoding.Encoding                  // set for UTF-16 or UTF-32, or token ids that look like them
	table   table.Format                       // set if it can only be a table
	hasBOM  bool                               // the text has a byte order mark
	plain   bool                               // text in UTF-8 or another byte-based encoding
	numbers bool                               // integers of 2, 4 or 8 bytes
	array   bool                               // .npy
	picture bool                               // a picture that we can decode
	media   bool                               // a picture, sound or video
	weak    bool                               // the signature is so short that token ids may match it
}

// headSize is how many bytes are read to detect a format.
const headSize = 64 << 10

// A signature is a byte sequence that identifies a format.
type signature struct {
	at     int
	bytes  string
	format format
}

// strongSignatures never occur in text by chance.
var strongSignatures = []signature{
	{0, "%PDF-", format{what: "a PDF document", advice: "convert it with pdftotext"}},
	{0, "%!PS", format{what: "a PostScript document", advice: "convert it with ps2ascii"}},
	{0, "{\\rtf", format{what: "an RTF document", advice: "save it as plain text"}},
	{0, "version https://git-lfs.github.com/",
		format{what: "a Git LFS pointer, not the file itself", advice: "fetch it with git lfs pull"}},
	{257, "ustar\x00", format{what: "a tar archive", advice: "unpack it with tar -xf and give the folder"}},
	{257, "ustar  \x00", format{what: "a tar archive", advice: "unpack it with tar -xf and give the folder"}},

	// UTF-32 comes first, because its byte order mark starts with UTF-16's.
	{0, "\xff\xfe\x00\x00", format{hasBOM: true, text: utf32.UTF32(utf32.LittleEndian, utf32.ExpectBOM)}},
	{0, "\x00\x00\xfe\xff", format{hasBOM: true, text: utf32.UTF32(utf32.BigEndian, utf32.ExpectBOM)}},
	{0, "\xff\xfe", format{hasBOM: true, text: utf.UTF16(utf.LittleEndian, utf.ExpectBOM)}},
	{0, "\xfe\xff", format{hasBOM: true, text: utf.UTF16(utf.BigEndian, utf.ExpectBOM)}},
}

// binarySignatures only count in files with binary content, because text may start with the same characters.
var binarySignatures = []signature{
	{0, "\x1f\x8b\x08", format{unpack: gunzip}},
	{4, "1AY&SY", format{unpack: bunzip}},
	{4, "\x17\x72\x45\x38\x50\x90", format{unpack: bunzip}}, // an empty stream
	{0, "\x28\xb5\x2f\xfd", format{unpack: unzstd}},
	{0, "PK\x03\x04", format{unpack: unzip}},
	{0, "\xfd7zXZ\x00", format{what: "compressed with xz", advice: "unpack it with xz -dk"}},
	{0, "LZIP", format{what: "compressed with lzip", advice: "unpack it with lzip -dk"}},
	{0, "\x5d\x00\x00", format{weak: true, what: "compressed with lzma", advice: "unpack it with xz -dk"}},
	{0, "\x04\x22\x4d\x18", format{what: "compressed with lz4", advice: "unpack it with lz4 -dk"}},
	{0, "\x1f\x9d\x90", format{what: "compressed with compress", advice: "unpack it with gzip -dk"}},
	{0, "7z\xbc\xaf\x27\x1c", format{what: "a 7z archive", advice: "unpack it and give the folder"}},
	{0, "Rar!\x1a\x07", format{what: "a RAR archive", advice: "unpack it and give the folder"}},

	{0, "\xd0\xcf\x11\xe0\xa1\xb1\x1a\xe1", format{what: "a Word or Excel document, old or with a password",
		advice: "save it as plain text, or a table as xlsx without a password"}},
	{60, "BOOKMOBI", format{what: "an e-book", advice: "save it as plain text"}},
	{0, "PAR1", format{table: table.Parquet, what: "a Parquet file", advice: forTables}},
	{0, "ARROW1", format{what: "an Arrow file", advice: "write its texts as JSON Lines"}},
	{0, "\xff\xff\xff\xff\x10\x00\x00\x00", format{what: "an Arrow file", advice: "write its texts as JSON Lines"}},
	{0, "SQLite format 3\x00", format{what: "an SQLite database", advice: "export it as text"}},
	{0, "\x89HDF\r\n\x1a\n",
		format{what: "an HDF5 file", advice: "write token ids with numpy.save, or texts as JSON Lines"}},
	{0, "\x80\x04\x95",
		format{what: "a Python pickle", advice: "write token ids with numpy.save, or texts as JSON Lines"}},
	{0, "\x80\x05\x95",
		format{what: "a Python pickle", advice: "write token ids with numpy.save, or texts as JSON Lines"}},
	{0, "MMIDIDX\x00\x00",
		format{what: "the index of a Megatron data set", advice: "give the .bin file beside it, as tokens:FILE"}},
	{0, "GGUF", format{what: "a model, not data", advice: "give the text or tokens to learn from"}},
	{0, "\x7fELF", format{what: "a program, not data", advice: "give the text or tokens to learn from"}},
	{0, "\x93NUMPY", format{array: true, what: "a NumPy array", advice: "if it has token ids, give it as tokens:FILE"}},

	{0, "\x89PNG\r\n\x1a\n", format{picture: true, media: true, what: "a PNG picture"}},
	{0, "\xff\xd8\xff", format{picture: true, media: true, what: "a JPEG picture"}},
	{0, "GIF87a", format{picture: true, media: true, what: "a GIF picture"}},
	{0, "GIF89a", format{picture: true, media: true, what: "a GIF picture"}},
	{0, "II*\x00", format{picture: true, media: true, what: "a TIFF picture"}},
	{0, "MM\x00*", format{picture: true, media: true, what: "a TIFF picture"}},
	{8, "WEBPVP8", format{picture: true, media: true, what: "a WebP picture"}},
	{4, "jP  \r\n\x87\n", format{media: true, what: "a JPEG 2000 picture"}},
	{0, "\xff\x4f\xff\x51", format{media: true, what: "a JPEG 2000 picture"}},
	{4, "JXL \r\n\x87\n", format{media: true, what: "a JPEG XL picture"}},
	{0, "\xff\x0a", format{weak: true, media: true, what: "a JPEG XL picture"}},
	{0, "8BPS\x00", format{media: true, what: "a Photoshop picture"}},
	{0, "gimp xcf ", format{media: true, what: "a GIMP picture"}},
	{0, "DDS \x7c\x00\x00\x00", format{media: true, what: "a DDS picture"}},
	{0, "qoif", format{media: true, what: "a QOI picture"}},
	{0, "\x76\x2f\x31\x01", format{media: true, what: "an OpenEXR picture"}},
	{0, "AT&TFORM", format{media: true, what: "a DjVu document"}},
	{128, "DICM", format{media: true, what: "a DICOM picture"}},
	{0, "RIFF", format{media: true, what: "sound or a video"}},
	{0, "OggS", format{media: true, what: "sound"}},
	{0, "fLaC", format{media: true, what: "sound"}},
	{0, "ID3", format{media: true, what: "sound"}},
	{0, "MThd\x00", format{media: true, what: "sound"}},
	{0, "\xff\xfb", format{weak: true, media: true, what: "sound"}}, // MP3 without an ID3 tag
	{0, "\xff\xfa", format{weak: true, media: true, what: "sound"}},
	{0, "\xff\xf3", format{weak: true, media: true, what: "sound"}},
	{0, "\xff\xf2", format{weak: true, media: true, what: "sound"}},
	{4, "ftyp", format{media: true, what: "a HEIC picture or a video"}},
	{0, "\x1aE\xdf\xa3", format{media: true, what: "a video"}},
}

// wideEncodings are the encodings to try for text without a byte order mark.
var wideEncodings = []struct {
	order  binary.ByteOrder
	size   int
	format format
}{
	{binary.LittleEndian, 4, format{text: utf32.UTF32(utf32.LittleEndian, utf32.IgnoreBOM)}},
	{binary.BigEndian, 4, format{text: utf32.UTF32(utf32.BigEndian, utf32.IgnoreBOM)}},
	{binary.LittleEndian, 2, format{text: utf.UTF16(utf.LittleEndian, utf.IgnoreBOM)}},
	{binary.BigEndian, 2, format{text: utf.UTF16(utf.BigEndian, utf.IgnoreBOM)}},
}

// detect returns a file's format.
func detect(in *input) (format, error) {
	head := make([]byte, min(in.size, headSize))
	if _, err := in.ReadAt(head, 0); err != nil && !errors.Is(err, io.EOF) {
		return format{}, in.errorf("%w", err)
	}
	return in.refine(formatOf(head, in.size), head), nil
}

// formatOf returns the format of a file of size bytes that starts with head.
func formatOf(head []byte, size int64) format {
	if f, ok := matchSignature(head, strongSignatures); ok {
		return f
	}
	if netpbm.Match(head) {
		return unreadable("a PPM picture")
	}
	plain := onlyText(head)
	if !plain || !onlyText(head[:min(64, len(head))]) { // much of a Parquet file may be text
		if f, ok := matchSignature(head, binarySignatures); ok {
			return f
		}
	}
	if plain {
		return format{plain: true}
	}
	if len(head) > 9 && string(head[8:10]) == `{"` && binary.LittleEndian.Uint64(head) < uint64(size) {
		return format{what: "a safetensors model, not data", advice: "give the text or tokens to learn from"}
	}
	if f, ok := pictureByHeader(head, size); ok {
		f.weak = true
		return f
	}
	if idxFile(head, size) {
		return format{what: "an idx file, the format of MNIST", advice: "give the folder that it is in, as mnist:DIR"}
	}
	if bytes.IndexByte(head, 0) >= 0 {
		for _, u := range wideEncodings {
			if isWideText(head, u.order, u.size) {
				return u.format
			}
		}
	}
	return format{numbers: numeric(head)}
}

func matchSignature(head []byte, list []signature) (format, bool) {
	for _, m := range list {
		if len(head) >= m.at && bytes.HasPrefix(head[m.at:], []byte(m.bytes)) {
			if m.format.media {
				m.format.advice = wantsText
			}
			return m.format, true
		}
	}
	return format{}, false
}

const forTables = `give it as chat:FILE, or as jsonl:FILE if it has a column "text"`

const wantsText = "give the text or tokens to learn from"

// unreadable returns the format of a picture that we cannot decode.
func unreadable(what string) format { return format{media: true, what: what, advice: wantsText} }

// netpbm matches the header of binary PBM, PGM and PPM files, and the whole of their ASCII variants (P1 to P3).
var netpbm = regexp.MustCompile(`^P([4-6]\s(\s*#[^\n]*\n)*\s*[0-9]+\s+[0-9]+\s|[1-3]\s(#[^\n]*\n|[0-9\s])+$)`)

// pictureByHeader detects picture formats whose signature is too short to trust, by validating the whole header.
func pictureByHeader(head []byte, size int64) (f format, ok bool) {
	const bmp, ico, tga = 18, 22, 18 // header sizes in bytes
	le := binary.LittleEndian
	if len(head) >= bmp && string(head[:2]) == "BM" && le.Uint32(head[6:]) == 0 && int64(le.Uint32(head[10:])) < size &&
		le.Uint32(head[14:]) <= 124 {
		return format{picture: true, media: true, what: "a BMP picture", advice: wantsText}, true
	}
	if len(head) >= ico && (string(head[:4]) == "\x00\x00\x01\x00" || string(head[:4]) == "\x00\x00\x02\x00") {
		count, length, at := int64(le.Uint16(head[4:])), int64(le.Uint32(head[14:])), int64(le.Uint32(head[18:]))
		if count > 0 && head[9] == 0 && length > 0 && at == 6+16*count && at+length <= size {
			return unreadable("an ICO picture"), true
		}
	}
	if len(head) >= tga {
		colours, kind, depth := head[1], head[2], head[16]
		pixels := int64(le.Uint16(head[12:])) * int64(le.Uint16(head[14:]))
		least := tga + int64(head[0]) + pixels*int64(depth)/8
		if kind > 8 { // run-length encoded, with at most 128 pixels per run
			least = tga + pixels/128
		}
		plain := colours == 0 && (kind&^8 == 2 || kind&^8 == 3) && string(head[3:8]) == "\x00\x00\x00\x00\x00"
		table := colours == 1 && kind&^8 == 1 && (head[7] == 24 || head[7] == 32)
		if (plain || table) && pixels > 0 && slices.Contains([]byte{8, 16, 24, 32}, depth) && head[17]&^0x2f == 0 &&
			least <= size {
			return unreadable("a TGA picture"), true
		}
	}
	return f, false
}

// idxFile reports whether head is the header of an idx file of bytes, and agrees with the file's size.
func idxFile(head []byte, size int64) bool {
	if len(head) < 8 || string(head[:3]) != "\x00\x00\x08" || head[3] < 1 || head[3] > 4 || len(head) < 4+4*int(head[3]) {
		return false
	}
	whole := int64(1)
	for i := range int(head[3]) {
		n := int64(binary.BigEndian.Uint32(head[4+4*i:]))
		if n > 0 && whole > size/n {
			return false
		}
		whole *= n
	}
	return size == whole+4+4*int64(head[3])
}

// onlyText reports whether head has few enough control characters to be text.
func onlyText(head []byte) bool {
	odd := 0
	for _, b := range head {
		if b < ' ' && b != '\t' && b != '\n' && b != '\r' && b != '\f' && b != 0x1b {
			odd++
		}
	}
	return odd*200 <= len(head)
}

// isWideText reports whether head is text in code units of size bytes, 2 or 4. Other data decodes to too many
// unprintable characters.
func isWideText(head []byte, order binary.ByteOrder, size int) bool {
	var text []rune
	if size == 4 {
		for ; len(head) >= 4; head = head[4:] {
			text = append(text, rune(min(order.Uint32(head), unicode.MaxRune+1)))
		}
	} else {
		var units []uint16
		for ; len(head) >= 2; head = head[2:] {
			units = append(units, order.Uint16(head))
		}
		text = utf16.Decode(units)
	}
	odd := 0
	for _, r := range text {
		switch {
		case r == '\t' || r == '\n' || r == '\r' || r == '\f':
		case r == unicode.ReplacementChar || !unicode.IsGraphic(r) && !unicode.In(r, unicode.Cf, unicode.Co):
			odd++
		}
	}
	return len(text) > 0 && odd*100 <= len(text)
}

// numeric reports whether head consists of multi-byte numbers. In such data, small byte values are common at some
// positions within a number and rare at others. In byte data, all positions look alike.
func numeric(head []byte) bool {
	const enough = 256
	var small [4]int
	for i, b := range head[:len(head)/4*4] {
		if b < ' ' {
			small[i%4]++
		}
	}
	least, most := min(small[0], small[1], small[2], small[3]), max(small[0], small[1], small[2], small[3])
	return len(head) >= enough && most-least > len(head)/16 || // a quarter of the bytes at one position
		uniformIDs(head)
}

// uniformIDs reports whether head consists of 16-bit ids, in either byte order, spread evenly over a vocabulary. In
// such data the low byte takes every value up to 255, while the size of the vocabulary limits the high byte.
func uniformIDs(head []byte) bool {
	const enough = 4096
	var most [2]byte
	for i, b := range head {
		most[i%2] = max(most[i%2], b)
	}
	larger := 0
	for _, b := range head {
		if b > min(most[0], most[1]) {
			larger++
		}
	}
	return len(head) >= enough && larger > len(head)/32
}

// binaryShare samples the file in about 16 places. It returns the share of samples that are not text, and the offset of
// the first one.
func (in *input) binaryShare() (share float64, first int64, err error) {
	const places, length = 16, 16 << 10
	step := max(length, in.size/places)
	notText, looked := 0, 0
	for at := int64(0); at < in.size; at += step {
		b := make([]byte, min(length, in.size))
		from := min(at, in.size-int64(len(b))) // a short last sample would be unreliable
		if _, err := in.ReadAt(b, from); err != nil && !errors.Is(err, io.EOF) {
			return 0, 0, err
		}
		if looked++; !textual(b) {
			if notText++; notText == 1 {
				first = from
			}
		}
	}
	return float64(notText) / float64(max(1, looked)), first, nil
}

// textual reports whether b, taken from anywhere in a file, could be text in a byte-based encoding. Such text has
// few control characters, and more white space than control characters.
func textual(b []byte) bool {
	odd, blank := -1, 0 // allow one control character, such as a DOS end-of-file mark
	for _, c := range b {
		switch {
		case c == ' ' || c == '\t' || c == '\n' || c == '\r' || c == '\f':
			blank++
		case c < ' ' && c != '\b' && c != 0x1b:
			odd++
		}
	}
	inner := b // b without partial characters at either end
	for range utf8.UTFMax - 1 {
		if len(inner) > 0 && !utf8.RuneStart(inner[0]) {
			inner = inner[1:]
		}
	}
	for i := 1; i < utf8.UTFMax && i <= len(inner); i++ {
		if last := inner[len(inner)-i:]; utf8.RuneStart(last[0]) {
			if !utf8.FullRune(last) {
				inner = inner[:len(inner)-i]
			}
			break
		}
	}
	if utf8.Valid(inner) {
		return odd <= len(b)/8
	}
	return blank >= odd+len(b)/4096
}
