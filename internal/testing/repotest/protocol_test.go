package repotest

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"shoal/internal/testing/need"
)

const (
	protocolPage = "docs/internals/protocol.md"
	protocolSelf = "internal/testing/repotest/protocol_test.go" // contains bad citations on purpose
)

var (
	protocolItem     = regexp.MustCompile(`(?m)^(\d+)\. .*(?:\n +\S.*)*`)
	protocolTestName = regexp.MustCompile("`(Test[\\w/]+)`")
	protocolTestFunc = regexp.MustCompile(`\nfunc (Test\w+)\(`)
	protocolWrap     = regexp.MustCompile(`\n\s*(?://|#)? *`)
	protocolCitation = regexp.MustCompile(`\b(rule|invariant|protocol\.md)s? (\d+(?:(?:, | and | or | to )\d+)*)\b`)
	protocolNumber   = regexp.MustCompile(`\d+`)
)

func TestProtocolCitations(t *testing.T) {
	files := protocolFiles(t)
	rules := len(protocolItems(t, files[protocolPage], "Rules"))
	invariants := len(protocolItems(t, files[protocolPage], "Invariants"))
	delete(files, protocolSelf)
	for name, text := range files {
		for _, citation := range protocolDeadCitations(text, rules, invariants) {
			t.Errorf("%s cites %s: cite a rule or invariant that %s has", name, citation, protocolPage)
		}
	}
}

func TestProtocolRulesHaveTests(t *testing.T) {
	files := protocolFiles(t)
	exists := map[string]bool{}
	for name, text := range files {
		if script, ok := strings.CutPrefix(name, "swarm/member/testdata/"); ok {
			exists["TestScripts/"+strings.TrimSuffix(script, ".txt")] = true
		}
		if strings.HasSuffix(name, "_test.go") {
			for _, m := range protocolTestFunc.FindAllStringSubmatch(text, -1) {
				exists[m[1]] = true
			}
		}
	}
	for i, rule := range protocolItems(t, files[protocolPage], "Rules") {
		if !protocolTestName.MatchString(rule) {
			t.Errorf("%s: rule %d names no test", protocolPage, i+1)
		}
	}
	for _, m := range protocolTestName.FindAllStringSubmatch(files[protocolPage], -1) {
		if !exists[m[1]] {
			t.Errorf("%s names %s, which doesn't exist", protocolPage, m[1])
		}
	}
}

func TestProtocolFindsDeadCitations(t *testing.T) {
	for text, want := range map[string][]string{
		"docs/internals/protocol.md, rule 5 and invariant 2": nil,
		"Rules 0, 5 and 6":             {"rule 0", "rule 6"},
		"invariant 3":                  {"invariant 3"},
		"// see rule\n\t// 7":          {"rule 7"},
		"docs/internals/protocol.md 9": {"protocol.md 9"},
		"PROTOCOL.md 1":                {"PROTOCOL.md"},
	} {
		if got := protocolDeadCitations(text, 5, 2); !slices.Equal(got, want) {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

// protocolDeadCitations returns the citations in text that lead nowhere, given how many rules and invariants exist.
func protocolDeadCitations(text string, rules, invariants int) (dead []string) {
	if strings.Contains(text, "PROTOCOL.md") {
		dead = append(dead, "PROTOCOL.md")
	}
	text = strings.ToLower(text)
	if !strings.Contains(text, "rule") && !strings.Contains(text, "invariant") && !strings.Contains(text, "protocol.md") {
		return dead // spare most files the slow regular expressions
	}
	for _, m := range protocolCitation.FindAllStringSubmatch(protocolWrap.ReplaceAllString(text, " "), -1) {
		last := rules
		if m[1] == "invariant" {
			last = invariants
		}
		for _, number := range protocolNumber.FindAllString(m[2], -1) {
			if n, _ := strconv.Atoi(number); n < 1 || n > last {
				dead = append(dead, m[1]+" "+number)
			}
		}
	}
	return dead
}

// protocolItems returns the list items under a heading of the page, and checks that they are numbered 1, 2, 3, ...
func protocolItems(t *testing.T, page, heading string) (items []string) {
	t.Helper()
	_, section, _ := strings.Cut(page, "\n## "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for i, m := range protocolItem.FindAllStringSubmatch(section, -1) {
		if m[1] != strconv.Itoa(i+1) {
			t.Fatalf("%s: item %d under %q has the number %s", protocolPage, i+1, heading, m[1])
		}
		items = append(items, m[0])
	}
	if len(items) == 0 {
		t.Fatalf("%s has no numbered list under %q", protocolPage, heading)
	}
	return items
}

// protocolFiles returns the contents of all tracked files, by path from the repository's root.
func protocolFiles(t *testing.T) map[string]string {
	t.Helper()
	const root = "../../.."
	list, err := exec.Command(need.Program(t, "git"), "-C", root, "ls-files", "-z").Output()
	if err != nil || len(list) == 0 {
		need.Skip(t, "a git checkout", err)
	}
	files := map[string]string{}
	for name := range strings.SplitSeq(strings.TrimSuffix(string(list), "\x00"), "\x00") {
		b, err := os.ReadFile(filepath.Join(root, name))
		if err != nil && !os.IsNotExist(err) { // a deleted file stays listed until the deletion is staged
			t.Fatal(err)
		}
		files[name] = string(b)
	}
	return files
}
