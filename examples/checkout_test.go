package examples_test

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"shoal/internal/testing/need"
)

// Git for Windows sets core.autocrlf. That must not change the example text, or its run would end with another hash.
func TestCheckoutOnWindows(t *testing.T) {
	dir := t.TempDir()
	copied := func(from, to string) []byte {
		text, err := os.ReadFile(from)
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(filepath.Join(dir, to), text, 0o600); err != nil {
			t.Fatal(err)
		}
		return text
	}
	copied(filepath.Join("..", ".gitattributes"), ".gitattributes")
	git := need.Program(t, "git")
	want := copied("harbour.txt", "harbour.txt")
	for _, args := range [][]string{
		{"init", "-q"}, {"add", "."}, {"-c", "core.autocrlf=true", "checkout-index", "-a", "-f"},
	} {
		if args[0] == "-c" { // as in a new clone
			if err := os.Remove(filepath.Join(dir, "harbour.txt")); err != nil {
				t.Fatal(err)
			}
		}
		if out, err := exec.Command(git, append([]string{"-C", dir}, args...)...).CombinedOutput(); err != nil {
			t.Fatalf("git %v: %v\n%s", args, err, out)
		}
	}
	if got, err := os.ReadFile(filepath.Join(dir, "harbour.txt")); err != nil || !bytes.Equal(got, want) {
		t.Errorf("harbour.txt has %d bytes after a checkout, %d before (%v)", len(got), len(want), err)
	}
}
