// Package text decodes users' text files, suggests corrections for typos, and makes text from other members safe to
// show.
package text

import (
	"bytes"
	"encoding/binary"
	"unicode/utf16"
)

// UTF8 converts a file's text to UTF-8 without a byte-order mark. Windows PowerShell writes UTF-16 for `program >
// file`, and some editors put a mark before UTF-8. UTF-16 without a mark is recognized by the zero byte in its first
// character. Any other text is returned unchanged.
func UTF8(b []byte) []byte {
	if rest, marked := bytes.CutPrefix(b, []byte("\uFEFF")); marked {
		return rest
	}
	if len(b) < 2 {
		return b
	}
	var order binary.ByteOrder
	switch first := [2]byte(b); {
	case first == [2]byte{0xff, 0xfe}, first[0] != 0 && first[1] == 0:
		order = binary.LittleEndian
	case first == [2]byte{0xfe, 0xff}, first[0] == 0 && first[1] != 0:
		order = binary.BigEndian
	default:
		return b
	}
	units := make([]uint16, 0, len(b)/2+1)
	for ; len(b) >= 2; b = b[2:] {
		units = append(units, order.Uint16(b))
	}
	if len(b) > 0 { // half a letter: the file was cut
		units = append(units, 0xfffd)
	}
	if units[0] == 0xfeff {
		units = units[1:]
	}
	return []byte(string(utf16.Decode(units)))
}
