package source

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"shoal/internal/chat"
)

// unusedKeys collects the keys of records whose values the model never sees.
type unusedKeys struct {
	text              map[string]bool // for each key, whether it ever holds text
	records, withText int
}

// Records may use ids as keys, so both the set and the note are limited.
const maxUnusedKeys, shownUnusedKeys = 1000, 20

// add counts a record, which has these unused keys.
func (u *unusedKeys) add(keys []chat.Key) {
	if u.records++; u.text == nil {
		u.text = map[string]bool{}
	}
	if slices.ContainsFunc(keys, func(k chat.Key) bool { return k.Text }) {
		u.withText++
	}
	for _, key := range keys {
		if len(u.text) < maxUnusedKeys {
			u.text[key.Name] = u.text[key.Name] || key.Text
		}
	}
}

func (u *unusedKeys) names(text bool) string {
	var names []string
	for _, key := range slices.Sorted(maps.Keys(u.text)) {
		if u.text[key] == text {
			names = append(names, fmt.Sprintf("%.40q", key))
		}
	}
	if len(names) > shownUnusedKeys {
		names = append(names[:shownUnusedKeys], "and more")
	}
	return strings.Join(names, ", ")
}

// notes returns a note that names the keys, if there are any.
func (u *unusedKeys) notes(advice string) []string {
	var parts []string
	if texts := u.names(true); texts != "" {
		parts = append(parts, fmt.Sprintf("in %d of %d records, the model never sees the text under %s: if it should, %s",
			u.withText, u.records, texts, advice))
	}
	if others := u.names(false); others != "" {
		parts = append(parts, "the values under "+others+" are not used")
	}
	if parts == nil {
		return nil
	}
	return []string{strings.Join(parts, "; ")}
}
