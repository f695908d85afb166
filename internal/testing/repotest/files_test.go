package repotest

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// A tree maps each file's path to its text. The text is empty unless the file is a hand-written source or page.
type tree map[string]string

var (
	sourceName = regexp.MustCompile(`\.(go|md|m?js|mk|py|sh|c|cc|cpp|h|cu|cuh|css|html|yaml)$|^Makefile$`)
	generated  = regexp.MustCompile(`(?m)^// Code generated .* DO NOT EDIT\.$`)
	outputDirs = []string{".git", ".venv", "node_modules", "shoal-report", "smol", "__pycache__"}
)

func readTree(t *testing.T) tree {
	t.Helper()
	root, files := os.DirFS("../../.."), tree{}
	err := fs.WalkDir(root, ".", func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && (slices.Contains(outputDirs, d.Name()) || name == "build" || name == "wasm/web/dist"):
			return fs.SkipDir
		case d.IsDir():
			return nil
		}
		files[name] = ""
		if !sourceName.MatchString(name) || strings.Contains(name, "testdata/") || isUsersRunFile(name) {
			return nil
		}
		text, err := fs.ReadFile(root, name)
		if !generated.Match(text[:min(len(text), 500)]) {
			files[name] = strings.ReplaceAll(string(text), "\r\n", "\n")
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if files["README.md"] == "" {
		t.Fatal("the repository's root was not found")
	}
	return files
}

// isUsersRunFile reports whether a file is a run file in the root, where the README has users write theirs.
func isUsersRunFile(name string) bool { return path.Dir(name) == "." && path.Ext(name) == ".yaml" }

// hasExamples reports whether a file is one of these tests, which hold bad examples on purpose.
func hasExamples(name string) bool { return path.Dir(name) == "internal/testing/repotest" }
