package deptest

import (
	"os"
	"testing"

	"golang.org/x/mod/modfile"
)

// With different versions, the scripts would measure code that the product doesn't ship, and would compile it twice.
func TestSameVersions(t *testing.T) {
	scripts := versions(t, "../go.mod")
	for path, want := range versions(t, "../../go.mod") {
		if got, ok := scripts[path]; ok && got != want {
			t.Errorf("%s is %s in go.mod but %s in scripts/go.mod: use the same version in both", path, want, got)
		}
	}
}

// versions returns the version of Go and of each module that a go.mod file requires.
func versions(t *testing.T, file string) map[string]string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	mod, err := modfile.Parse(file, text, nil)
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]string{"go": mod.Go.Version}
	for _, r := range mod.Require {
		all[r.Mod.Path] = r.Mod.Version
	}
	return all
}
