package repotest

import (
	"fmt"
	"path"
	"regexp"
	"strings"
	"testing"
)

var (
	fileReference = regexp.MustCompile(`(?:^|[\s("` + "`" + `])([A-Za-z][\w/.-]*\.(?:go|md))\b`)
	testReference = regexp.MustCompile(`\bTest[A-Z]\w*`)
	testFunction  = regexp.MustCompile(`\nfunc (Test\w+)\(`)
	markdownLink  = regexp.MustCompile(`\]\(([^):#\s]*)(#[^)\s]+)?\)`)
	notInAnchor   = regexp.MustCompile(`[^\pL\d _-]`)
)

// targets returns every name that a reference may use: files by any tail of their path, and tests.
func (files tree) targets() map[string]bool {
	known := map[string]bool{
		"gpu-check.md": true, // an output of scripts/gpu-check.sh
		"TestTab":      true, // the prefix of the tests with tabs
	}
	for name, text := range files {
		for more := true; more; _, name, more = strings.Cut(name, "/") {
			known[name] = true
		}
		for _, m := range testFunction.FindAllStringSubmatch(text, -1) {
			known[m[1]] = true
		}
	}
	return known
}

// resolves reports whether a link leads to a folder, or to a file that has the anchor as a heading.
func (files tree) resolves(target, anchor string) bool {
	for line := range strings.Lines(files[target]) {
		title := strings.ToLower(strings.Trim(line, "# \n"))
		if line[0] == '#' && "#"+strings.ReplaceAll(notInAnchor.ReplaceAllString(title, ""), " ", "-") == anchor {
			return true
		}
	}
	for name := range files {
		if name == target || strings.HasPrefix(name, target+"/") {
			return anchor == ""
		}
	}
	return false
}

// prose returns the part of a line that people read as text. Messages count if they point to the docs.
func prose(name, line string) string {
	if strings.HasSuffix(name, ".md") || strings.HasPrefix(line, "# ") || strings.Contains(line, "docs/") {
		return line
	}
	_, comment, _ := strings.Cut(line, "// ")
	return comment
}

func (files tree) deadReferences() (dead []string) {
	known := files.targets()
	for name, text := range files {
		if hasExamples(name) {
			continue
		}
		for i, line := range strings.Split(text, "\n") {
			check := func(ok bool, reference string) {
				if !ok {
					dead = append(dead, fmt.Sprintf("%s:%d: %s leads nowhere", name, i+1, reference))
				}
			}
			line = prose(name, line)
			for _, m := range fileReference.FindAllStringSubmatch(line, -1) {
				check(known[m[1]], m[1])
			}
			for _, test := range testReference.FindAllString(line, -1) {
				check(known[test], test)
			}
			if !strings.HasSuffix(name, ".md") {
				continue
			}
			for _, m := range markdownLink.FindAllStringSubmatch(line, -1) {
				target := name
				if m[1] != "" {
					target = path.Join(path.Dir(name), m[1])
				}
				check(files.resolves(target, m[2]), "the link "+m[1]+m[2])
			}
		}
	}
	return dead
}

// Every file, test and heading that a page or a comment names must exist.
func TestReferences(t *testing.T) {
	t.Parallel()
	for _, dead := range readTree(t).deadReferences() {
		t.Error(dead)
	}
}

func TestDeadReferencesAreFound(t *testing.T) {
	for text, dead := range map[string]bool{
		"See `a/b_test.go`, b_test.go and TestB.": false,
		"[x](../README.md#whats-new) [y](../a)":   false,
		"See `c/b_test.go`.":                      true,
		"TestC shows it.":                         true,
		"[x](README.md)":                          true,
		"[x](../README.md#old)":                   true,
		"[x](#whats-new)":                         true,
	} {
		files := tree{"README.md": "## What's new?\n", "a/b_test.go": "package a\nfunc TestB(", "docs/x.md": text}
		if got := files.deadReferences(); (len(got) > 0) != dead {
			t.Errorf("%q: got %q, want dead = %v", text, got, dead)
		}
	}
}
