package repotest

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"
)

const maxLine = 120

// awkward matches the phrases that CONTRIBUTING.md rules out, also across a line break in a comment.
var awkward = regexp.MustCompile(strings.ReplaceAll(`\b(so many|the own|as of|but for|anew)\b`, " ", `\s[\s/#*]*`))

func styleFaults(name, text string) (faults []string) {
	markdown, fenced := strings.HasSuffix(name, ".md"), false
	for i, line := range strings.Split(text, "\n") {
		if markdown && strings.HasPrefix(line, "```") {
			fenced = !fenced
		}
		unbreakable := markdown && (fenced || strings.HasPrefix(line, "|"))
		if n := utf8.RuneCountInString(line); n > maxLine && !unbreakable {
			faults = append(faults, fmt.Sprintf("%s:%d: %d characters; break the line at %d", name, i+1, n, maxLine))
		}
	}
	if hasExamples(name) || name == "CONTRIBUTING.md" {
		return faults
	}
	text = strings.ToLower(text)
	for _, at := range awkward.FindAllStringIndex(text, -1) {
		line := 1 + strings.Count(text[:at[0]], "\n")
		faults = append(faults, fmt.Sprintf("%s:%d: reword %q; see CONTRIBUTING.md", name, line, text[at[0]:at[1]]))
	}
	return faults
}

func TestStyle(t *testing.T) {
	t.Parallel()
	for name, text := range readTree(t) {
		for _, fault := range styleFaults(name, text) {
			t.Error(fault)
		}
	}
}

func TestStyleFaultsAreFound(t *testing.T) {
	full := strings.Repeat("ä", maxLine)
	for _, c := range []struct {
		name, text string
		faults     int
	}{
		{"a.go", full, 0},
		{"a.go", "|" + full, 1},
		{"a.md", "|" + full, 0},
		{"a.md", "```\nx" + full + "\n```\nx" + full, 1},
		{"a.go", "// The own shard, after so\n\t// many steps.", 2},
		{"a.go", "// The owner has offered it.", 0},
	} {
		if got := styleFaults(c.name, c.text); len(got) != c.faults {
			t.Errorf("%s with %.40q: got %q, want %d faults", c.name, c.text, got, c.faults)
		}
	}
}
