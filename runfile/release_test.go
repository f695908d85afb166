package runfile

import (
	"crypto/sha256"
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"
)

// Each line of testdata/release-1.txt holds a run file and the hash of its canonical form and data.path, as the first
// release parsed it. Run ids and checkpoints depend on the canonical form, so the hashes must never change.
func TestFirstRelease(t *testing.T) {
	list, err := os.ReadFile("testdata/release-1.txt")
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
	if files < 300 {
		t.Errorf("testdata/release-1.txt has %d run files", files)
	}
}
