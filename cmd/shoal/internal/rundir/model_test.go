//go:build unix

package rundir

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"shoal/runfile"
)

// Without --out, the model gets a new folder. If none can be created, the user is told before the run starts.
func TestKeepModel(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.Mkdir("digits", 0o700); err != nil {
		t.Fatal(err)
	}
	run := new(runfile.Default())
	var said string
	keep := func(out, name, want string) func() {
		t.Helper()
		run.Name = name
		dir, undo := KeepModel(out, run, func(text string) { said += text })
		if dir != want {
			t.Errorf("--out %q of run %q: %q, want %q", out, name, dir, want)
		}
		return undo
	}
	keep("none", "digits", "")
	keep("mine", "digits", "mine")
	keep("", "digits", "digits-2")
	keep("", "digits", "digits-3")()
	keep("", "digits", "digits-3")
	keep("", "../my run's", "my-run-s")
	keep("", "..", "model")
	if said != "" {
		t.Errorf("it says %q", said)
	}
	here, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	if err := os.RemoveAll(here); err != nil {
		t.Fatal(err)
	}
	home := t.TempDir()
	t.Setenv("HOME", home)
	keep("", "digits", filepath.Join(home, "digits"))
	if !strings.Contains(said, "the trained model will be in "+home) {
		t.Errorf("it says %q", said)
	}
	t.Setenv("HOME", here)
	t.Setenv("TMPDIR", here)
	keep("", "digits", "")
	if !strings.Contains(said, "the trained model won't be kept") {
		t.Errorf("it says %q", said)
	}
}
