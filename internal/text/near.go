package text

import (
	"strings"
)

// Near returns the word that typed is most likely a typo of, or "". It ignores case and separators. wrong is the number
// of typos to allow; short words get at most one.
func Near(typed string, words []string, wrong int) string {
	typed = letters(typed)
	if len(typed) < 5 {
		wrong = min(wrong, 1)
	}
	best, least := "", wrong+1
	for _, word := range words {
		w := letters(word)
		if len(typed) > len(w)+wrong || len(w) > len(typed)+wrong {
			continue // typed may be long
		}
		if n := edits(typed, w); n < least {
			best, least = word, n
		}
	}
	return best
}

// letters lowercases word and drops separators.
func letters(word string) string {
	return strings.ToLower(strings.NewReplacer("-", "", "_", "", ".", "", " ", "", "\u00a0", "").Replace(word))
}

// edits counts the insertions, deletions, substitutions and swaps of neighbours that turn a into b.
func edits(a, b string) int {
	var before []int // the row before last
	last := make([]int, len(b)+1)
	for j := range last {
		last[j] = j
	}
	for i := range len(a) {
		row := make([]int, len(b)+1)
		row[0] = i + 1
		for j := range len(b) {
			row[j+1] = min(last[j+1], row[j]) + 1
			if a[i] == b[j] {
				row[j+1] = min(row[j+1], last[j])
			} else {
				row[j+1] = min(row[j+1], last[j]+1)
			}
			if i > 0 && j > 0 && a[i] == b[j-1] && a[i-1] == b[j] {
				row[j+1] = min(row[j+1], before[j-1]+1)
			}
		}
		before, last = last, row
	}
	return last[len(b)]
}
