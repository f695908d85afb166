package tokenizer

import (
	"encoding/hex"
	"strings"
	"unicode/utf8"
)

// decoding says how tokens become text.
type decoding struct {
	steps []func(token string) string
	fused bool   // later steps see the whole text, not single tokens
	strip string // the prefix that encoding added, which decoding removes
}

func (d *decoding) add(s *step) error {
	switch {
	case s.Type == "ByteLevel":
		d.steps = append(d.steps, unspellBytes)
	case s.Type == "ByteFallback":
		d.steps = append(d.steps, fallbackByte)
	case s.Type == "Replace" && s.Pattern.String != "":
		d.steps = append(d.steps, strings.NewReplacer(s.Pattern.String, s.Content).Replace)
	case s.Type == "Metaspace":
		d.steps = append(d.steps, strings.NewReplacer(s.Replacement, " ").Replace)
		if s.prependScheme() != "never" {
			d.strip = " "
		}
	case s.Type == "Fuse":
		d.fused = true
	case s.Type == "Strip" && d.fused && s.Start == 1 && s.Stop == 0:
		d.strip = s.Content
	default:
		return unsupported("decoder", s.Type)
	}
	return nil
}

// fallbackByte turns a token such as <0xE2> into its byte, and leaves other tokens alone.
func fallbackByte(token string) string {
	if len(token) == len("<0xE2>") && token[:3] == "<0x" && token[5] == '>' {
		if b, err := hex.DecodeString(token[3:5]); err == nil {
			return string(b)
		}
	}
	return token
}

// Decode returns the text of ids, including control tokens.
func (t *Tokenizer) Decode(ids []int32) string {
	var text strings.Builder
	d := t.NewDecoder(true)
	for _, id := range ids {
		text.WriteString(d.Next(id))
	}
	return text.String() + d.Flush()
}

// A Decoder turns ids into text one by one. It returns only whole characters, although a token may end inside one.
type Decoder struct {
	t       *Tokenizer
	atStart bool
	pending string // the first bytes of a character
}

// NewDecoder returns a decoder. If the ids start a text rather than continue one, it removes the space that some
// tokenizers put before the first word.
func (t *Tokenizer) NewDecoder(startsText bool) *Decoder { return &Decoder{t: t, atStart: startsText} }

// Next returns the text that id completes. Invalid bytes become U+FFFD. An id without a token has no text, because
// models often pad their vocabulary.
func (d *Decoder) Next(id int32) string {
	token := d.t.tokens[id]
	if d.t.added[token].Normalized {
		token = d.t.normalize(token, atStart)
	}
	for _, step := range d.t.decoding.steps {
		token = step(token)
	}
	if d.atStart && token != "" {
		token, d.atStart = strings.TrimPrefix(token, d.t.decoding.strip), false
	}
	var text strings.Builder
	for d.pending += token; utf8.FullRuneInString(d.pending); {
		r, n := utf8.DecodeRuneInString(d.pending)
		for r == utf8.RuneError && n < len(d.pending) && !utf8.FullRuneInString(d.pending[:n+1]) {
			n++ // one U+FFFD stands for all of an unfinished character
		}
		text.WriteRune(r)
		d.pending = d.pending[n:]
	}
	return text.String()
}

// Flush ends the text. It returns U+FFFD if the last character is incomplete, and "" otherwise.
func (d *Decoder) Flush() string {
	rest := strings.ToValidUTF8(d.pending, "\uFFFD")
	d.pending = ""
	return rest
}
