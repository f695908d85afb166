package tokenizer

import (
	"maps"
	"slices"
	"strings"
)

// A Tokenizer is safe for concurrent use.
type Tokenizer struct {
	raw, normalized addedTokens // matched before and after normalization
	control         addedTokens
	normalizers     []normalizer
	splitters       []splitter
	model           *bpe
	decoding        decoding

	tokens         map[int32]string      // as the vocabulary spells them
	added          map[string]addedToken // by content
	named          map[string]string     // such as "eos_token": "</s>"
	prefix, suffix []int32
}

// A position says where a piece of text lies. Some tokenizers put a space before a piece, depending on this.
type position int

const (
	atStart   position = iota // of the whole text
	afterCut                  // after an added token or a word
	continued                 // after a cut that only Blocks made
)

// Encode returns the ids of text, without Prefix and Suffix. A control token that is spelled out in the text becomes
// that token. Invalid UTF-8 counts as U+FFFD.
func (t *Tokenizer) Encode(text string) []int32 { return t.encode(text, atStart) }

func (t *Tokenizer) encode(text string, at position) []int32 {
	var ids []int32
	m := merger{bpe: t.model}
	token := func(id int32) { ids, at = append(ids, id), afterCut }
	t.raw.split(strings.ToValidUTF8(text, "\uFFFD"), token, func(text string) {
		t.normalized.split(t.normalize(text, at), token, func(text string) {
			for _, word := range t.words(text, at) {
				ids = m.appendWord(ids, word)
			}
		})
	})
	return ids
}

// Prefix returns the ids that the model expects before a text: usually its BOS token, or none.
func (t *Tokenizer) Prefix() []int32 { return slices.Clone(t.prefix) }

// Suffix returns the ids that the tokenizer puts after every text. Most have none.
func (t *Tokenizer) Suffix() []int32 { return slices.Clone(t.suffix) }

// EOS returns the token that ends a text, if the model has one.
func (t *Tokenizer) EOS() (id int32, ok bool) {
	token, ok := t.added[t.named["eos_token"]]
	return token.ID, ok
}

// Named returns the tokens that have a role, under keys such as "bos_token" and "eos_token".
func (t *Tokenizer) Named() map[string]string { return maps.Clone(t.named) }

// Token returns a token as the vocabulary spells it, or "" if there is none with this id.
func (t *Tokenizer) Token(id int32) string { return t.tokens[id] }

// FindControl returns the first control token, such as <|im_end|>, that is spelled out in text.
func (t *Tokenizer) FindControl(text string) (id int32, found bool) {
	if _, token := t.control.find(text); token != nil {
		return token.ID, true
	}
	return 0, false
}
