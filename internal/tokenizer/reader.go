package tokenizer

import (
	"bufio"
	"io"
	"unicode"
	"unicode/utf8"
)

// maxBlock is the most text in a block, in bytes.
const maxBlock = 4 << 20

// Blocks streams a text of any length. It splits the text into blocks at word boundaries, and calls each with a block's
// size and a function that encodes it, at any time. Together the ids are those of Encode. A word is split only if it is
// longer than 4 MiB.
func (t *Tokenizer) Blocks(r io.Reader, each func(size int, encode func() []int32) error) error {
	blocks := bufio.NewScanner(r)
	blocks.Buffer(nil, maxBlock)
	blocks.Split(scanBlock)
	for at := atStart; blocks.Scan(); at = continued {
		text, at := blocks.Text(), at // the loop changes its own
		if err := each(len(text), func() []int32 { return t.encode(text, at) }); err != nil {
			return err
		}
	}
	return blocks.Err()
}

// scanBlock is a bufio.SplitFunc. Its cuts depend on the text alone, not on how much each read returns.
func scanBlock(text []byte, atEOF bool) (advance int, block []byte, err error) {
	const minBlock = 16 << 10
	for i := minBlock; i < len(text); i++ {
		if endsWord(text, i) || i >= maxBlock-utf8.UTFMax && utf8.RuneStart(text[i]) {
			return i, text[:i], nil
		}
	}
	if atEOF && len(text) > 0 {
		return len(text), text, nil
	}
	return 0, nil, nil
}

// endsWord reports whether offset i lies between a letter or digit and white space. Tokens don't span such places.
func endsWord(text []byte, i int) bool {
	if text[i] != ' ' && text[i] != '\n' {
		return false
	}
	r, _ := utf8.DecodeLastRune(text[:i])
	return unicode.IsLetter(r) || unicode.IsDigit(r)
}
