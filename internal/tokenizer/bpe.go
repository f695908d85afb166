package tokenizer

import (
	"container/heap"
	"encoding/json"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
	"strings"
	"sync/atomic"
)

// bpe is a byte-pair encoding: a vocabulary, and the order in which neighboring tokens merge.
type bpe struct {
	bpeOptions
	vocab  map[string]int32
	merges map[[2]int32]merge
	recent [1 << 16]atomic.Pointer[knownWord] // by hash; most words come again, and merging takes half of the time
}

type knownWord struct {
	word string
	ids  []int32
}

const maxKnownWord = 64 // bytes

var wordSeed = maphash.MakeSeed()

type bpeOptions struct {
	Unknown      string `json:"unk_token"`
	FuseUnknown  bool   `json:"fuse_unk"`
	ByteFallback bool   `json:"byte_fallback"` // an unknown character becomes tokens such as <0xE2>
	IgnoreMerges bool   `json:"ignore_merges"` // a word that is in the vocabulary is one token
}

type merge struct{ rank, id int32 }

// modelFile is the "model" of tokenizer.json.
type modelFile struct {
	bpeOptions
	Type    string          // missing in old files
	Vocab   json.RawMessage // its form depends on Type
	Merges  []mergePair
	Dropout float64
	Prefix  string `json:"continuing_subword_prefix"`
	Suffix  string `json:"end_of_word_suffix"`
}

// A mergePair is written as "a b" in old files and as ["a", "b"] in new ones.
type mergePair [2]string

func (p *mergePair) UnmarshalJSON(b []byte) error {
	if b[0] == '[' {
		return json.Unmarshal(b, (*[2]string)(p))
	}
	var both string
	err := json.Unmarshal(b, &both)
	p[0], p[1], _ = strings.Cut(both, " ")
	return err
}

func newBPE(f *modelFile) (*bpe, error) {
	switch {
	case f.Type != "BPE" && f.Type != "":
		return nil, unsupported("model", f.Type)
	case f.Merges == nil:
		return nil, errors.New("its model has no merges: " + useBPE)
	case f.Dropout != 0:
		return nil, unsupported("dropout", fmt.Sprint(f.Dropout))
	case f.Prefix != "":
		return nil, unsupported("continuing_subword_prefix", f.Prefix)
	case f.Suffix != "":
		return nil, unsupported("end_of_word_suffix", f.Suffix)
	}
	b := &bpe{bpeOptions: f.bpeOptions, merges: make(map[[2]int32]merge, len(f.Merges))}
	if err := json.Unmarshal(f.Vocab, &b.vocab); err != nil {
		return nil, fmt.Errorf("model.vocab: %w", err)
	}
	for rank, p := range f.Merges {
		var ids [3]int32
		for i, token := range [3]string{p[0], p[1], p[0] + p[1]} {
			var ok bool
			if ids[i], ok = b.vocab[token]; !ok {
				return nil, fmt.Errorf("merge %d needs %.40q, which is not in the vocabulary", rank+1, token)
			}
		}
		b.merges[[2]int32(ids[:2])] = merge{int32(rank), ids[2]}
	}
	return b, nil
}

// A merger encodes words. It keeps the possible merges in a heap, so a word of n characters takes O(n log n).
type merger struct {
	*bpe
	symbols []symbol // a linked list
	queue   candidates
}

type symbol struct {
	id         int32 // -1 once it is merged into its left neighbor
	prev, next int
}

// appendWord appends the tokens of one word to ids.
func (m *merger) appendWord(ids []int32, word string) []int32 {
	slot := &m.recent[maphash.String(wordSeed, word)%uint64(len(m.recent))]
	if known := slot.Load(); known != nil && known.word == word {
		return append(ids, known.ids...)
	}
	first := len(ids)
	if ids = m.appendMerged(ids, word); len(word) <= maxKnownWord {
		slot.Store(&knownWord{strings.Clone(word), slices.Clone(ids[first:])})
	}
	return ids
}

func (m *merger) appendMerged(ids []int32, word string) []int32 {
	if m.IgnoreMerges {
		if id, ok := m.vocab[word]; ok {
			return append(ids, id)
		}
	}
	m.symbols = m.symbols[:0]
	for _, r := range word {
		m.addCharacter(r)
	}
	for i := range m.symbols {
		m.propose(i)
	}
	for len(m.queue) > 0 {
		c := heap.Pop(&m.queue).(candidate)
		if now, ok := m.mergeAt(c.left); ok && now.id == c.id { // an earlier merge may have taken either symbol
			m.apply(c)
		}
	}
	for i := 0; i < len(m.symbols); i = m.symbols[i].next {
		ids = append(ids, m.symbols[i].id)
	}
	return ids
}

// addCharacter adds the symbols of r. Like the tokenizers library, it drops what the vocabulary cannot express.
func (m *merger) addCharacter(r rune) {
	if id, ok := m.vocab[string(r)]; ok {
		m.addSymbol(id)
		return
	}
	if m.ByteFallback && m.addBytes(r) {
		return
	}
	id, ok := m.vocab[m.Unknown]
	if n := len(m.symbols); ok && (!m.FuseUnknown || n == 0 || m.symbols[n-1].id != id) {
		m.addSymbol(id)
	}
}

// addBytes adds a symbol for each byte of r, if the vocabulary has them all.
func (m *merger) addBytes(r rune) bool {
	before := m.symbols
	for _, b := range []byte(string(r)) {
		id, ok := m.vocab[fmt.Sprintf("<0x%02X>", b)]
		if !ok {
			m.symbols = before
			return false
		}
		m.addSymbol(id)
	}
	return true
}

func (m *merger) addSymbol(id int32) {
	n := len(m.symbols)
	m.symbols = append(m.symbols, symbol{id, n - 1, n + 1})
}

// mergeAt returns the merge of a symbol with its right neighbor, if there is one.
func (m *merger) mergeAt(left int) (merge, bool) {
	if left < 0 || m.symbols[left].next == len(m.symbols) {
		return merge{}, false
	}
	s := m.symbols[left]
	found, ok := m.merges[[2]int32{s.id, m.symbols[s.next].id}]
	return found, ok
}

func (m *merger) propose(left int) {
	if found, ok := m.mergeAt(left); ok {
		heap.Push(&m.queue, candidate{found, left})
	}
}

func (m *merger) apply(c candidate) {
	left := &m.symbols[c.left]
	right := &m.symbols[left.next]
	left.id, left.next, right.id = c.id, right.next, -1
	if left.next < len(m.symbols) {
		m.symbols[left.next].prev = c.left
	}
	m.propose(left.prev)
	m.propose(c.left)
}

type candidate struct {
	merge
	left int
}

// candidates is a heap, ordered by rank and then from left to right.
type candidates []candidate

func (c candidates) Len() int      { return len(c) }
func (c candidates) Swap(i, j int) { c[i], c[j] = c[j], c[i] }
func (c *candidates) Push(x any)   { *c = append(*c, x.(candidate)) }

func (c candidates) Less(i, j int) bool {
	return c[i].rank < c[j].rank || c[i].rank == c[j].rank && c[i].left < c[j].left
}

func (c *candidates) Pop() any {
	last := (*c)[len(*c)-1]
	*c = (*c)[:len(*c)-1]
	return last
}
