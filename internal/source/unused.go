package source

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// unusedKeys collects the keys of records whose text the model never sees.
type unusedKeys map[string]bool

// Records may use ids as keys, so both the set and the note are limited.
const maxUnusedKeys, shownUnusedKeys = 1000, 20

func (u unusedKeys) add(key string) {
	if len(u) < maxUnusedKeys {
		u[key] = true
	}
}

// notes returns a note that names the keys, if there are any.
func (u unusedKeys) notes(advice string) []string {
	if len(u) == 0 {
		return nil
	}
	var names []string
	for _, key := range slices.Sorted(maps.Keys(u)) {
		names = append(names, fmt.Sprintf("%.40q", key))
	}
	if len(names) > shownUnusedKeys {
		names = append(names[:shownUnusedKeys], "and more")
	}
	return []string{fmt.Sprintf("the model never sees the text under %s: if it should, %s",
		strings.Join(names, ", "), advice)}
}
