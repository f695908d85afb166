package tokenizer

// This file has what it takes to write a tokenizer in another program's format.

import (
	"cmp"
	"maps"
	"slices"
)

// Added is a token that is matched in the text as a whole.
type Added = addedToken

// Added returns the added tokens in the order of their ids.
func (t *Tokenizer) Added() []Added {
	return slices.SortedFunc(maps.Values(t.added), func(a, b Added) int {
		return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.Content, b.Content))
	})
}

// A Merge makes one token of two neighbors.
type Merge struct{ Left, Right, Result int32 }

// Merges returns the merges. The first one is tried first.
func (t *Tokenizer) Merges() []Merge {
	merges := t.model.merges
	pairs := slices.SortedFunc(maps.Keys(merges), func(a, b [2]int32) int {
		return cmp.Compare(merges[a].rank, merges[b].rank)
	})
	list := make([]Merge, len(pairs))
	for i, p := range pairs {
		list[i] = Merge{p[0], p[1], merges[p].id}
	}
	return list
}

// MergesReachAll reports whether the merges turn the text of each token into that token. If they do, ignore_merges
// makes no difference.
func (t *Tokenizer) MergesReachAll() bool {
	m := merger{bpe: &bpe{vocab: t.model.vocab, merges: t.model.merges}}
	for token := range m.vocab {
		if _, added := t.added[token]; !added && len(m.appendMerged(nil, token)) > 1 {
			return false
		}
	}
	return true
}
