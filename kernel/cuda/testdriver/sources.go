//go:build linux

package testdriver

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
)

// sources holds the text of the libraries' source files, keyed by path under kernel/cuda.
type sources map[string]string

var (
	// shared matches the declaration of a variable in a block's shared memory. emulator.h says what SPOIL does.
	shared  = regexp.MustCompile(`(?m)^ *SHARED [^;]*?(\w+)(?:\[[^;]*\])?;`)
	include = regexp.MustCompile(`(?m)^#include "(.*)"`)
)

// read loads the sources from the checkout that contains the working directory.
func read() (sources, error) {
	root, err := os.Getwd()
	for err == nil && !exists(filepath.Join(root, "kernel", "cuda", "kernels")) {
		if root == filepath.Dir(root) {
			err = errors.New("run this within the repository: the CUDA test driver is built from its sources")
		}
		root = filepath.Dir(root)
	}
	if err != nil {
		return nil, err
	}
	folder := os.DirFS(filepath.Join(root, "kernel", "cuda"))
	s := sources{}
	for _, pattern := range []string{"kernels/*.cu", "kernels/*.h", "testdriver/*/*.cc", "testdriver/*/*.h"} {
		names, _ := fs.Glob(folder, pattern)
		for _, name := range names {
			text, err := fs.ReadFile(folder, name)
			if err != nil {
				return nil, err
			}
			s[name] = shared.ReplaceAllString(string(text), "$0 SPOIL($1);")
		}
	}
	return s, nil
}

// unit is a compilation unit.
type unit struct {
	library string
	files   []string
}

// units returns one unit per kernel file. The whole driver is a single unit, because most of its compile time goes to
// system headers.
func (s sources) units() []unit {
	driver := unit{library: "libcuda.so.1"}
	var all []unit
	for _, name := range slices.Sorted(maps.Keys(s)) {
		switch folder := path.Base(path.Dir(name)); {
		case path.Ext(name) == ".h":
		case folder == "driver":
			driver.files = append(driver.files, name)
		case folder == "cublas":
			all = append(all, unit{"libcublas.so.12", []string{name}})
		default:
			all = append(all, unit{"kernels.so", []string{name}})
		}
	}
	return append(all, driver)
}

// text returns the unit as one source.
func (u unit) text() (text string) {
	for _, f := range u.files {
		text += fmt.Sprintf("#include %q\n", f)
	}
	return text
}

// hash hashes the unit's files and everything they include.
func (s sources) hash(u unit) string {
	h := sha256.New()
	files := slices.Clone(u.files)
	for i := 0; i < len(files); i++ {
		text := s[files[i]]
		fmt.Fprintln(h, files[i], text)
		for _, m := range include.FindAllStringSubmatch(text, -1) {
			if f := path.Join(path.Dir(files[i]), m[1]); !slices.Contains(files, f) {
				files = append(files, f)
			}
		}
	}
	return fmt.Sprintf("%x", h.Sum(nil))
}

func exists(file string) bool {
	_, err := os.Stat(file)
	return err == nil
}
