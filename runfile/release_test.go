package runfile

import (
	"crypto/sha256"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
)

// Each line of these lists holds a run file and the hash of its canonical form and data.path, as a release parsed it.
// Run ids and checkpoints depend on the canonical form, so the hashes must never change.
func TestReleases(t *testing.T) {
	for name, least := range map[string]int{"testdata/release-1.txt": 300, "testdata/release-2.txt": 10,
		"testdata/release-3.txt": 10} {
		t.Run(name, func(t *testing.T) { checkRelease(t, name, least) })
	}
}

func checkRelease(t *testing.T, name string, least int) {
	list, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	files := 0
	for line := range strings.Lines(string(list)) {
		want, quoted, _ := strings.Cut(strings.TrimSpace(line), " ")
		file, err := strconv.Unquote(quoted)
		if err != nil {
			t.Fatalf("%s: %v", quoted, err)
		}
		files++
		r, err := Parse([]byte(file))
		if err != nil {
			t.Errorf("%s\nis refused: %v", file, err)
			continue
		}
		if got := fmt.Sprintf("%x", sha256.Sum256(append(r.Canonical(), r.Data.Path...)))[:len(want)]; got != want {
			t.Errorf("%s\nparses as a different run, with data.path %q and\n%s", file, r.Data.Path, r.Canonical())
		}
	}
	if files < least {
		t.Errorf("%s has %d run files", name, files)
	}
}
