package tokenizer

import "unicode/utf8"

// A byte-level vocabulary spells each byte as a visible character. Visible Latin-1 characters stand for themselves,
// and the other bytes are numbered from U+0100.
var byteToRune, runeToByte = func() (runes [256]rune, bytes map[rune]byte) {
	bytes = map[rune]byte{}
	next := rune(0x100)
	for b := range runes {
		runes[b] = rune(b)
		if b <= ' ' || 0x7f <= b && b <= 0xa0 || b == 0xad {
			runes[b] = next
			next++
		}
		bytes[runes[b]] = byte(b)
	}
	return runes, bytes
}()

func spellBytes(text string) string {
	spelled := make([]byte, 0, 64)
	for _, b := range []byte(text) {
		spelled = utf8.AppendRune(spelled, byteToRune[b])
	}
	return string(spelled)
}

// unspellBytes reverses spellBytes. A token with other characters stands for itself.
func unspellBytes(token string) string {
	var text []byte
	for _, r := range token {
		b, ok := runeToByte[r]
		if !ok {
			return token
		}
		text = append(text, b)
	}
	return string(text)
}
