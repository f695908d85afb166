package durable

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// Users keep their own things in Shoal's folders, and replace those folders by links. So nothing here follows a link
// out of a folder, removes one, or descends into a subfolder.

// Unfinished returns the name that a temporary file was to get. For any other file, it returns name and false.
func Unfinished(name string) (final string, ok bool) {
	const letters = "ABCDEFGHIJKLMNOPQRSTUVWXYZ234567" // those of rand.Text
	random, marked := strings.CutPrefix(filepath.Ext(name), ".part")
	if !marked {
		return name, false
	}
	if len(random) == 26 && strings.Trim(random, letters) == "" ||
		len(random) == 8 && strings.Trim(random, strings.ToLower(letters)) == "" { // a checkpoint's copy
		return strings.TrimSuffix(name, filepath.Ext(name)), true
	}
	return name, false
}

// RemoveOwn removes the regular files in dir whose names own accepts, and their temporary files. It then removes dir if
// that is empty. What is gone already is no error, since several processes may tidy one folder.
func RemoveOwn(dir string, own func(name string) bool) error {
	files, err := os.ReadDir(dir)
	errs := []error{unlessGone(err)}
	for _, f := range files {
		if name, _ := Unfinished(f.Name()); f.Type().IsRegular() && own(name) {
			errs = append(errs, unlessGone(os.Remove(filepath.Join(dir, f.Name()))))
		}
	}
	RemoveEmpty(dir)
	return errors.Join(errs...)
}

func unlessGone(err error) error {
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return err
}

// RemoveEmpty removes dir if it is an empty folder, and reports whether it has. os.Remove would also take a link.
func RemoveEmpty(dir string) bool {
	return dir != "" && isFolder(filepath.Clean(dir)) && os.Remove(dir) == nil
}

// FreeName returns the first unused one of path, path-2, path-3 and so on.
func FreeName(path string) string {
	for name, n := path, 2; ; name, n = fmt.Sprintf("%s-%d", path, n), n+1 {
		if _, err := os.Lstat(name); err != nil {
			return name
		}
	}
}

// BackUp makes way for a new file by adding .bak to the name of whatever is at path. It tells notice so, and why.
func BackUp(path, why string, notice func(string)) error {
	if !exists(path) {
		return nil
	}
	backup := FreeName(path + ".bak")
	if err := Rename(path, backup); err != nil {
		return unlessGone(err)
	}
	notice(fmt.Sprintf("renamed %s to %s: %s", path, filepath.Base(backup), why))
	return nil
}

// Has reports whether path is a regular file with this content, so that replacing it loses nothing.
func Has(path string, content []byte) bool {
	return HasStream(path, int64(len(content)), func(w io.Writer) error {
		_, err := w.Write(content)
		return err
	})
}

// HasStream is Has for content of size bytes that doesn't fit in memory. Writing fails at the first difference.
func HasStream(path string, size int64, write func(io.Writer) error) bool {
	if info, err := os.Lstat(path); err != nil || !info.Mode().IsRegular() || info.Size() != size {
		return false
	}
	f, err := os.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()
	return write(comparer{f, make([]byte, 64<<10)}) == nil
}

type comparer struct {
	with   io.Reader
	buffer []byte
}

func (c comparer) Write(p []byte) (n int, err error) {
	for n < len(p) {
		got := c.buffer[:min(len(c.buffer), len(p)-n)]
		if _, err := io.ReadFull(c.with, got); err != nil || !bytes.HasPrefix(p[n:], got) {
			return n, errors.New("the content differs")
		}
		n += len(got)
	}
	return n, nil
}
