package tokenizer

import (
	"strings"
	"unicode"
)

// An addedToken is matched in the text as a whole, and never merged with its neighbors.
type addedToken struct {
	ID             int32
	Content        string
	Special        bool // it is a control token
	Normalized     bool // it is matched after normalization
	LStrip, RStrip bool // it swallows the white space on that side
	SingleWord     bool `json:"single_word"`
}

// addedTokens is a trie of added tokens.
type addedTokens struct {
	token *addedToken
	next  map[byte]*addedTokens
}

func (a *addedTokens) add(token addedToken) {
	for _, c := range []byte(token.Content) {
		if a.next == nil {
			a.next = map[byte]*addedTokens{}
		}
		if a.next[c] == nil {
			a.next[c] = &addedTokens{}
		}
		a = a.next[c]
	}
	a.token = &token
}

// find returns the first added token in text and its offset, or nil. If several start there, the longest wins.
func (a *addedTokens) find(text string) (offset int, token *addedToken) {
	for offset := range text {
		for node, i := a, offset; node != nil && i < len(text); i++ {
			if node = node.next[text[i]]; node != nil && node.token != nil {
				token = node.token
			}
		}
		if token != nil {
			return offset, token
		}
	}
	return 0, nil
}

// split calls onToken for each token in text and onText for each nonempty stretch around them, in order.
func (a *addedTokens) split(text string, onToken func(id int32), onText func(text string)) {
	for text != "" {
		offset, token := a.find(text)
		if token == nil {
			onText(text)
			return
		}
		before := text[:offset]
		if token.LStrip {
			before = strings.TrimRightFunc(before, unicode.IsSpace)
		}
		if before != "" {
			onText(before)
		}
		onToken(token.ID)
		if text = text[offset+len(token.Content):]; token.RStrip {
			text = strings.TrimLeftFunc(text, unicode.IsSpace)
		}
	}
}
