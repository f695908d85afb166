package source

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode"
)

// isJunk reports whether a file belongs to the operating system or an editor rather than to the data.
func isJunk(name string) bool {
	return strings.HasPrefix(name, ".") || strings.HasSuffix(name, "~") ||
		slices.Contains([]string{"thumbs.db", "desktop.ini", "__macosx"}, strings.ToLower(name))
}

// entries returns the sorted names in a folder, without junk files.
func entries(folder string) (names []string, err error) {
	list, err := os.ReadDir(folder)
	if err != nil {
		return nil, fmt.Errorf("data: %w", err)
	}
	for _, e := range list {
		if !isJunk(e.Name()) {
			names = append(names, e.Name())
		}
	}
	return names, nil
}

func isFolder(path string) bool {
	st, err := os.Stat(path)
	return err == nil && st.IsDir()
}

// files returns all files under path, sorted. If path is a file, it returns just that.
func files(path string) ([]string, error) {
	st, err := os.Stat(path)
	if err != nil {
		return nil, fmt.Errorf("data: %w", err)
	}
	if !st.IsDir() {
		return []string{path}, nil
	}
	if path, err = filepath.EvalSymlinks(path); err != nil {
		return nil, fmt.Errorf("data: %w", err)
	}
	var list []string
	err = filepath.WalkDir(path, func(at string, e fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case at == path:
		case isJunk(e.Name()) && e.IsDir():
			return filepath.SkipDir
		case isJunk(e.Name()), e.IsDir():
		case e.Type()&fs.ModeSymlink != 0 && isFolder(at): // a link to a folder could form a cycle
		default:
			list = append(list, at)
		}
		return nil
	})
	if err != nil {
		return nil, fmt.Errorf("data: %w", err)
	}
	sortPaths(list)
	return list, nil
}

// sortPaths sorts paths bytewise, with / as the separator so that the order is the same on every system.
func sortPaths(paths []string) {
	slices.SortFunc(paths, func(a, b string) int { return strings.Compare(filepath.ToSlash(a), filepath.ToSlash(b)) })
}

// The parts of a data set, as they appear in file and folder names.
const (
	partTrain = "train"
	partVal   = "val"
	partTest  = "test"
)

var partNames = map[string]string{
	"train": partTrain, "training": partTrain,
	"val": partVal, "valid": partVal, "validation": partVal, "dev": partVal, "eval": partVal,
	"test": partTest, "testing": partTest,
}

// partOf returns the part that a name such as wiki.train.txt, val.bin or test refers to, or "" if there is none. rest
// is the remainder of the name.
func partOf(path string) (part, rest string) {
	notLetter := func(r rune) bool { return !unicode.IsLetter(r) }
	for _, word := range strings.FieldsFunc(strings.ToLower(filepath.Base(path)), notLetter) {
		switch p := partNames[word]; {
		case p != "" && part == "":
			part = p
		case !slices.Contains([]string{"gz", "bz", "zst", "zip"}, word): // so train.txt.gz pairs with val.txt
			rest += word + " "
		}
	}
	return part, rest
}

// split separates training from held-out paths by pairing names such as wiki.train.txt and wiki.val.txt. A test path is
// held out only if there is no matching validation path. Unused paths go in rest. If there are no pairs, all paths are
// for training.
func split(paths []string) (train, held, rest []string) {
	has := map[[2]string]bool{} // part and rest of the name
	for _, p := range paths {
		part, name := partOf(p)
		has[[2]string{part, name}] = true
	}
	for _, p := range paths {
		part, name := partOf(p)
		val, test := has[[2]string{partVal, name}], has[[2]string{partTest, name}]
		switch paired := has[[2]string{partTrain, name}] && (val || test); {
		case paired && part == partTrain:
			train = append(train, p)
		case paired && (part == partVal || part == partTest && !val):
			held = append(held, p)
		default:
			rest = append(rest, p)
		}
	}
	if len(train) == 0 {
		return paths, nil, nil
	}
	return train, held, rest
}

// gather expands paths to training and held-out files.
func (f *Files) gather() (*selection, error) {
	s, err := gatherPairs(f.Paths)
	if err == nil && !f.legacy {
		s.splitUnpaired(f.Kind != "tokens" && f.Kind != "jsonl")
	}
	return s, err
}

// gatherPairs is gather for names that pair up. If paths is just one folder, its entries are split by name. Subfolders,
// and folders listed with other paths, are not split: all their files go in the same list.
func gatherPairs(paths []string) (*selection, error) {
	whole := len(paths) == 1 && isFolder(paths[0])
	if whole {
		folder := paths[0]
		names, err := entries(folder)
		if err != nil {
			return nil, err
		}
		if paths = nil; len(names) == 0 {
			return nil, fmt.Errorf("data: %s: there is nothing in it", folder)
		}
		for _, name := range names {
			paths = append(paths, filepath.Join(folder, name))
		}
	}
	s := &selection{parts: map[string]string{}}
	s.train, s.held, s.rest = split(paths)
	for _, list := range []*[]string{&s.train, &s.held} {
		var all []string
		for _, path := range *list {
			some, err := files(path)
			if err != nil {
				return nil, err
			}
			root, _ := filepath.EvalSymlinks(path) // files has checked it
			for _, file := range some {
				s.parts[file] = partOfPath(filepath.Base(path))
				if file != path {
					s.parts[file] = partOfPath(filepath.Join(filepath.Base(path), strings.TrimPrefix(file, root)))
				}
			}
			all = append(all, some...)
		}
		if whole {
			sortPaths(all)
		}
		*list = all
	}
	if len(s.train) == 0 {
		return nil, errors.New("data: there are no files in these folders")
	}
	return s, nil
}

// withoutMedia separates picture, sound and video files from the others.
func withoutMedia(paths []string) (kept, dropped []string, err error) {
	for _, path := range paths {
		in, err := openInput(path)
		if err != nil {
			return nil, nil, err
		}
		is, err := detect(in)
		in.Close()
		if err != nil {
			return nil, nil, err
		}
		if is.media {
			dropped = append(dropped, path)
		} else {
			kept = append(kept, path)
		}
	}
	return kept, dropped, nil
}

// withoutTexts separates text files, such as a README, from files of token ids.
func withoutTexts(paths []string) (ids, texts []string) {
	for _, path := range paths {
		if is, head, err := peek(path); err == nil && is.plain && len(head) > 0 {
			texts = append(texts, path)
		} else {
			ids = append(ids, path)
		}
	}
	if len(ids) == 0 {
		return paths, nil
	}
	return ids, texts
}
