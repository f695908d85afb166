// Package rundir finds, makes and removes the files and folders of a run that the user hasn't named. It removes
// only what Shoal wrote, and a folder only if that leaves it empty.
package rundir

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"unicode"

	"shoal"
	"shoal/internal/durable"
)

// fallbackDirs returns the places to try when the user named no folder: the current folder, the home folder and the
// temporary folder, in that order.
func fallbackDirs() []string {
	list := []string{""}
	if home, err := os.UserHomeDir(); err == nil {
		list = append(list, home)
	}
	return append(list, os.TempDir())
}

// newFolder creates a folder in the first of the fallbackDirs that fits accepts. If that is not the current folder, it
// also returns the reason as err.
func newFolder(name string, fits func(dir string) error) (dir string, err error) {
	for _, place := range fallbackDirs() {
		dir, failed := newFolderIn(place, name, fits)
		if failed == nil {
			return dir, err
		}
		if err == nil {
			err = failed
		}
	}
	return "", err
}

// newFolderIn creates a folder in place, and removes it again unless fits accepts it.
func newFolderIn(place, name string, fits func(dir string) error) (string, error) {
	dir, err := durable.NewFolder(filepath.Join(place, name))
	if err != nil {
		return "", err
	}
	if err := fits(dir); err != nil {
		durable.RemoveEmpty(dir)
		return "", err
	}
	return dir, nil
}

// Name turns a run's name into a folder name that needs no quoting.
func Name(run string) string {
	name := strings.Map(func(r rune) rune {
		if r < 0x80 && !unicode.IsLetter(r) && !unicode.IsDigit(r) && r != '_' && r != '.' {
			return '-'
		}
		return r
	}, run)
	if name = strings.Trim(name, "-."); name == "" {
		return "model"
	}
	return name
}

// CheckpointsName returns the name of a run's folder of checkpoints, if the user has given none.
func CheckpointsName(run string) string { return Name(run) + "-checkpoint" }

var errNoOtherFolder = errors.New("there is no other folder for it")

// namedByDefault reports whether dir has a name that Shoal gives to the checkpoints of run.
func namedByDefault(dir string, run *shoal.RunFile) bool {
	return regexp.MustCompile(`^` + regexp.QuoteMeta(CheckpointsName(run.Name)) + `(-[0-9]{1,3})?$`).
		MatchString(filepath.Base(dir))
}

// SaveRunFile writes name.yaml, or else name-2.yaml and so on. It never replaces a file, because the user may have
// edited it.
func SaveRunFile(name string, content []byte) (path string, err error) {
	path = name + ".yaml"
	for i := 2; ; i++ {
		if _, err := os.Lstat(path); err != nil {
			return path, durable.Write(path, content, 0o666)
		}
		if old, _ := os.ReadFile(path); bytes.Equal(old, content) {
			return path, nil
		}
		path = fmt.Sprintf("%s-%d.yaml", name, i)
	}
}

// Absolute returns the absolute form of path. It returns path unchanged if it is empty or can't be resolved.
func Absolute(path string) string {
	if abs, err := filepath.Abs(path); err == nil && path != "" {
		return abs
	}
	return path
}
