package durable

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// No file is lost when a rename fails for a moment, as it does under a virus scanner on Windows.
func TestRenameTriesAgain(t *testing.T) {
	for name, c := range map[string]struct {
		refusedFor time.Duration
		taken      string // content of the file that is replaced
		want       string
		fails      bool
	}{
		"at once":                         {0, "old", "new", false},
		"refused for a moment":            {2 * time.Second, "old", "new", false},
		"refused for ever, and no target": {time.Hour, "", "new", false}, // by a link
		"refused for ever":                {time.Hour, "old", "old", true},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			from, to := filepath.Join(dir, "from"), filepath.Join(dir, "to")
			put(t, from, "new")
			if c.taken != "" {
				put(t, to, c.taken)
			}
			synctest.Test(t, func(t *testing.T) {
				start := time.Now()
				err := rename(func(from, to string) error {
					if time.Since(start) < c.refusedFor {
						return syscall.EACCES
					}
					return os.Rename(from, to)
				}, from, to)
				if c.fails != errors.Is(err, syscall.EACCES) {
					t.Errorf("error is %v", err)
				}
			})
			if text, _ := os.ReadFile(to); string(text) != c.want {
				t.Errorf("there is %q, want %q", text, c.want)
			}
			if exists(from) != c.fails {
				t.Errorf("the file is still at its old name: %v", exists(from))
			}
		})
	}
}

// Permanent errors are returned at once.
func TestRenameGivesUp(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "file")
	put(t, file, "")
	start := time.Now()
	for from, to := range map[string]string{filepath.Join(dir, "none"): file, file: dir} {
		if Rename(from, to) == nil {
			t.Errorf("%s to %s: no error", from, to)
		}
	}
	if time.Since(start) >= renameFor {
		t.Error("the rename was retried")
	}
}

func put(t *testing.T, path, text string) {
	t.Helper()
	if err := Write(path, []byte(text), 0o666); err != nil {
		t.Fatal(err)
	}
}

func TestSyncThatFileSystemsLack(t *testing.T) {
	for _, err := range []error{syscall.EINVAL, syscall.ENOSYS, syscall.ENOTSUP} {
		if unlessUnable(&os.PathError{Op: "sync", Path: "x", Err: err}) != nil {
			t.Errorf("%v keeps a file from being written", err)
		}
	}
	if unlessUnable(syscall.EIO) == nil {
		t.Error("a disk that fails passes")
	}
}

// list returns the names in dir.
func list(t *testing.T, dir string) string {
	t.Helper()
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return strings.Join(names, " ")
}

func TestMakeFolder(t *testing.T) {
	top := t.TempDir()
	dir := filepath.Join(top, "new", "folder")
	undo, err := MakeFolder(dir)
	if err != nil {
		t.Fatal(err)
	}
	if undo(); list(t, top) != "" {
		t.Errorf("undone, there is still %s", list(t, top))
	}
	for range 2 {
		if undo, err = MakeFolder(dir); err != nil {
			t.Fatal(err)
		}
	}
	if undo(); list(t, top) != "new" { // it was there before
		t.Errorf("a folder that was there has become %q", list(t, top))
	}
	if names := list(t, dir); names != "" {
		t.Errorf("the check left %s", names)
	}
	file := filepath.Join(dir, "file")
	if err := os.WriteFile(file, nil, 0o666); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{file, filepath.Join(file, "x"), ""} {
		if _, err := MakeFolder(dir); err == nil {
			t.Errorf("%q passes for a folder", dir)
		}
	}
}
