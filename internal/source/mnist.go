package source

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

// idxName matches the common names of files in MNIST's format. A name may have a dot before idx, a .gz suffix, "test"
// in place of "t10k", and a data set's name as a prefix (emnist-letters-train-images-idx3-ubyte.gz).
var idxName = regexp.MustCompile(`^(?:(.+)-)?(train|t10k|test)-(images|labels)([-.])idx[13]-ubyte(\.gz)?$`)

// idxRoles are the files of a set, in the order of data.Identity.
var idxRoles = [...]string{"train-images", "train-labels", "t10k-images", "t10k-labels"}

// An idxSet is a set of idx files, with the best candidate for each role.
type idxSet struct {
	folder, name string
	files        [len(idxRoles)]string
}

// String returns the path that selects this set in "mnist:PATH".
func (s *idxSet) String() string { return filepath.Join(s.folder, s.name) }

// maxDepth is how many folder levels are searched for sets. For example, torchvision keeps them in MNIST/raw.
const maxDepth = 3

// findIdx finds the set of idx files in or below the folder at path. The last element of path may also be a prefix of
// the file names.
func findIdx(path string) (*idxSet, error) {
	folder, name := path, ""
	switch st, err := os.Stat(path); {
	case errors.Is(err, fs.ErrNotExist) && isFolder(filepath.Dir(path)):
		folder, name = filepath.Dir(path), filepath.Base(path)
	case err != nil:
		return nil, fmt.Errorf("data: %w", err)
	case !st.IsDir():
		return nil, fmt.Errorf("data: %s is not a folder: mnist:DIR needs a folder with %s-idx3-ubyte and other files",
			path, idxRoles[0])
	}
	level := []string{folder}
	for range maxDepth {
		var sets []*idxSet
		var below []string
		for _, dir := range level {
			some, folders, err := idxSets(dir)
			if err != nil {
				return nil, err
			}
			sets, below = append(sets, some...), append(below, folders...)
		}
		if i := slices.IndexFunc(sets, func(s *idxSet) bool { return s.folder == folder && s.name == name }); i >= 0 {
			return sets[i], sets[i].check() // an exact match wins over other sets
		}
		if name != "" {
			break
		}
		switch {
		case len(sets) == 1:
			return sets[0], sets[0].check()
		case len(sets) > 1:
			return nil, fmt.Errorf("data: %s has %d data sets: name one, as in mnist:%s", folder, len(sets), sets[0])
		}
		level = below
	}
	if name != "" {
		return nil, fmt.Errorf("data: there is no %s", path)
	}
	return nil, fmt.Errorf("data: %s: there is no %s-idx3-ubyte or %s.idx3-ubyte, with or without .gz",
		path, idxRoles[0], idxRoles[0])
}

// check requires both training files, and either both held-out files or neither.
func (s *idxSet) check() error {
	for i, file := range s.files {
		if file == "" && (i < 2 || s.files[i^1] != "") {
			return fmt.Errorf("data: %s: there is no %s-idx%d-ubyte", s, idxRoles[i], 3-i%2*2)
		}
	}
	return nil
}

// idxSets returns the sets in a folder, and its subfolders. It allows for programs that unpack each file into a folder
// of the same name.
func idxSets(folder string) (sets []*idxSet, folders []string, err error) {
	list, err := os.ReadDir(folder)
	if err != nil {
		return nil, nil, fmt.Errorf("data: %w", err)
	}
	by, rank := map[string]*idxSet{}, map[string]int{}
	for _, e := range list {
		path := filepath.Join(folder, e.Name())
		m := idxName.FindStringSubmatch(e.Name())
		if e.IsDir() || e.Type()&fs.ModeSymlink != 0 && isFolder(path) {
			inner := filepath.Join(path, e.Name())
			if m == nil || isFolder(inner) {
				folders = append(folders, path)
				continue
			}
			if _, err := os.Stat(inner); err != nil {
				continue
			}
			path = inner
		}
		if m == nil {
			continue
		}
		s := by[m[1]]
		if s == nil {
			s = &idxSet{folder: folder, name: m[1]}
			by[m[1]] = s
			sets = append(sets, s)
		}
		role := slices.Index(idxRoles[:], strings.Replace(m[2], "test", "t10k", 1)+"-"+m[3])
		order := 1 // lower is better: prefer uncompressed files, then names without a dot
		if m[4] == "." {
			order++
		}
		if m[5] != "" {
			order += 2
		}
		key := fmt.Sprint(m[1], role)
		if was := rank[key]; was == 0 || cmp.Less(order, was) {
			s.files[role], rank[key] = path, order
		}
	}
	return sets, folders, nil
}
