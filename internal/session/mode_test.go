package session

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// What differs between modes goes through the interface, so that a new mode needs no branch in a shared file.
func TestOnlyAModesFilesNameIt(t *testing.T) {
	modes := map[string]*regexp.Regexp{
		"islands": regexp.MustCompile(`(?i)\b(islands|rounds?|InRounds)\b`),
		"sharded": regexp.MustCompile(`\bsharded\b|\bfsdp\.(Outcome|Result|Engine|Entry\w*)\b`),
	}
	files, err := filepath.Glob("*.go")
	if err != nil || len(files) == 0 {
		t.Fatalf("no source files: %v", err)
	}
	quoted := regexp.MustCompile(`"[^"]*"|math\.Round`)
	for _, file := range files {
		if file == "mode.go" || file == "doc.go" || strings.HasSuffix(file, "_test.go") {
			continue
		}
		code, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for mode, names := range modes {
			if name := names.Find(quoted.ReplaceAll(code, nil)); name != nil && !strings.HasPrefix(file, mode) {
				t.Errorf("%s names %s: move that to the files of %s, behind a method of mode", file, name, mode)
			}
		}
	}
}
