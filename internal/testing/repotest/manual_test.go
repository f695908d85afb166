package repotest

import (
	"fmt"
	"path"
	"regexp"
	"strings"
	"testing"
)

// The limits count words as `wc -w` does. The guides are the pages directly in docs, including the index.
const (
	maxReadmeWords    = 1200
	maxRationaleWords = 1500
	maxGuideWords     = 1500
	maxAllGuidesWords = 15000
	maxAllPagesWords  = 87300

	indexPage     = "docs/README.md"
	rationalePage = "RATIONALE.md"
)

// forDevelopers matches what a guide leaves to the internals: the names of tests, and the project's goals.
var forDevelopers = regexp.MustCompile(testReference.String() + `|\b[Gg]oals?\b`)

func (files tree) manualFaults() (faults []string) {
	const move = "move details to docs/reference"
	limit := func(what string, words, most int, remedy string) {
		if words > most {
			faults = append(faults, fmt.Sprintf("%s: %d words, at most %d; %s", what, words, most, remedy))
		}
	}
	limit("README.md", len(strings.Fields(files["README.md"])), maxReadmeWords, move)
	limit(rationalePage, len(strings.Fields(files[rationalePage])), maxRationaleWords,
		"move an entry to docs/internals/decisions")
	total, all := 0, 0
	for name, text := range files {
		if path.Ext(name) == ".md" {
			all += len(strings.Fields(text))
		}
		page, inDocs := strings.CutPrefix(name, "docs/")
		if !inDocs || path.Ext(page) != ".md" {
			continue
		}
		switch path.Dir(page) {
		case "internals/decisions":
			if !strings.Contains(files[rationalePage], "]("+name+")") {
				faults = append(faults, fmt.Sprintf("%s: add it to %s", name, rationalePage))
			}
		case ".":
			words := len(strings.Fields(text))
			total += words
			limit(name, words, maxGuideWords, move)
			if found := forDevelopers.FindString(text); found != "" {
				faults = append(faults, fmt.Sprintf("%s: %q is for developers; move it to docs/internals", name, found))
			}
			fallthrough
		case "reference", "internals":
			if name != indexPage && !strings.Contains(files[indexPage], "]("+page+")") {
				faults = append(faults, fmt.Sprintf("%s: add it to %s", name, indexPage))
			}
		}
	}
	limit("all guides", total, maxAllGuidesWords, move)
	limit("all pages", all, maxAllPagesWords, "remove what is said twice or no longer holds")
	return faults
}

// The README and the guides stay short and for users, and the index has every page.
func TestManual(t *testing.T) {
	t.Parallel()
	for _, fault := range readTree(t).manualFaults() {
		t.Error(fault)
	}
}

func TestManualFaultsAreFound(t *testing.T) {
	words := func(n int) string { return strings.Repeat("word\n", n) }
	for _, c := range []struct {
		name, text string
		faults     int
	}{
		{"README.md", words(maxReadmeWords), 0},
		{"README.md", words(maxReadmeWords + 1), 1},
		{"docs/a.md", words(maxGuideWords), 0},
		{"docs/a.md", words(maxGuideWords + 1), 1},
		{"docs/a.md", words(maxAllGuidesWords), 2},
		{"docs/a.md", "`TestB` shows it.", 1},
		{"docs/a.md", "The goal is 1.5.", 1},
		{"docs/reference/a.md", words(maxAllGuidesWords) + "TestB", 0},
		{rationalePage, words(maxRationaleWords), 0},
		{rationalePage, words(maxRationaleWords + 1), 1},
		{"a/b.md", words(maxAllPagesWords - 2), 0}, // the index has two
		{"a/b.md", words(maxAllPagesWords - 1), 1},
		{"a/b.go", words(maxAllPagesWords), 0},
		{"docs/internals/decisions/b.md", "", 1},
		{"docs/b.md", "", 1},
		{"docs/internals/b.md", "", 1},
		{"docs/bench/b.md", "", 0},
	} {
		files := tree{indexPage: "[A](a.md) [A](reference/a.md)", c.name: c.text}
		if got := files.manualFaults(); len(got) != c.faults {
			t.Errorf("%s with %.20q (%d bytes): got %q, want %d faults", c.name, c.text, len(c.text), got, c.faults)
		}
	}
}
