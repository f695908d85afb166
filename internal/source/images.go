package source

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"shoal/internal/data"
	"shoal/internal/ordered"
	"shoal/internal/work"
)

// An imageFolder is a folder with a subfolder of pictures for each class.
type imageFolder struct {
	path        string
	classes     []string
	train, held []picture
	rest        []string // skipped paths
	notes       []string
	legacy      bool
}

type picture struct {
	path  string
	class int
}

// A labelError means that there are pictures, but their classes are unclear.
type labelError struct{ error }

// openImageFolder lists the pictures at path, by their folders or else by a table of labels.
func openImageFolder(ctx context.Context, path string, legacy bool) (*imageFolder, error) {
	a, err := openClassFolders(path, legacy)
	onlyParts := err == nil && !slices.ContainsFunc(a.classes, func(name string) bool { return partOfPath(name) == "" })
	enough := err == nil && !a.oneClass() && !onlyParts
	if legacy || enough && !hasTable(path) {
		return a, err
	}
	switch labelled, err := openLabelled(ctx, path); {
	case err != nil && enough:
		a.notes = append(a.notes, "the classes are the folders, because a table of labels can't be used: "+err.Error())
	case err != nil:
		return nil, labelError{err}
	case labelled != nil && (!enough || labelled.adds(a)):
		return labelled, nil
	}
	if onlyParts && slices.ContainsFunc(a.classes, func(name string) bool { return partOfPath(name) != partTrain }) {
		return nil, labelError{fmt.Errorf(
			"data: %s: %.40q are parts of a data set, not classes: put a folder for each class in them", path, a.classes)}
	}
	return a, err
}

// oneClass reports whether all training pictures have the same class.
func (a *imageFolder) oneClass() bool { return a.train[0].class == a.train[len(a.train)-1].class }

// openClassFolders lists the pictures at path. The class folders are either directly in path, or in separate folders
// for training and held-out data. If nothing is held out that way, every tenth picture of each class is.
func openClassFolders(path string, legacy bool) (*imageFolder, error) {
	a := &imageFolder{path: path, legacy: legacy}
	folders, err := subfolders(path)
	if err != nil {
		return nil, err
	}
	for len(folders) == 1 { // descend into the top folder of an unpacked archive
		inner, err := subfolders(folders[0])
		if err != nil {
			return nil, err
		}
		if len(inner) == 0 {
			break
		}
		folders = inner
	}
	train, held, rest := split(folders)
	if held == nil && !legacy {
		train, held, rest = a.splitUnpaired(folders)
	}
	if held != nil {
		if a.rest = rest; !legacy {
			train, held = undoubled(train), undoubled(held)
		}
		if folders, err = subfolders(train...); err != nil {
			return nil, err
		}
		if held, err = subfolders(held...); err != nil {
			return nil, err
		}
	}
	for _, f := range folders {
		if name := filepath.Base(f); !slices.Contains(a.classes, name) {
			a.classes = append(a.classes, name)
		}
	}
	slices.Sort(a.classes)
	a.noteInnerClasses(folders)
	if len(a.classes) == 0 {
		return nil, fmt.Errorf("data: %s has no folders: put the pictures of each class in a folder of their own", path)
	}
	if a.train, err = a.list(folders); err != nil {
		return nil, err
	}
	if a.held, err = a.list(held); err != nil {
		return nil, err
	}
	if len(a.held) == 0 {
		a.holdOut()
	}
	if len(a.train) == 0 {
		return nil, fmt.Errorf("data: %s: there is nothing in its folders", path)
	}
	return a, nil
}

// splitUnpaired splits folders such as Training_Set and Test_Data. A class called "train" has no folders in it.
func (a *imageFolder) splitUnpaired(folders []string) (train, held, rest []string) {
	s := selection{parts: map[string]string{}}
	s.train, s.rest = partition(folders, func(folder string) bool {
		inner, _ := subfolders(folder) // listing the pictures reports any error
		s.parts[folder] = partOfPath(filepath.Base(folder))
		return s.parts[folder] != "" && len(inner) > 0
	})
	if s.splitUnpaired(false); s.held != nil {
		a.notes = s.notes()
	}
	return s.train, s.held, s.rest
}

// undoubled replaces each folder that only holds one of the same name, as unpacking often leaves it.
func undoubled(folders []string) []string {
	for i, folder := range folders {
		if inner, _ := subfolders(folder); len(inner) == 1 && filepath.Base(inner[0]) == filepath.Base(folder) {
			folders[i] = inner[0]
		}
	}
	return folders
}

// noteInnerClasses adds a note if all class folders have the same subfolders, which may be the real classes.
func (a *imageFolder) noteInnerClasses(folders []string) {
	var first []string
	for i, folder := range folders {
		inner, _ := subfolders(folder) // listing the pictures reports any error
		for k := range inner {
			inner[k] = filepath.Base(inner[k])
		}
		if len(inner) < 2 || i > 0 && !slices.Equal(inner, first) {
			return
		}
		first = inner
	}
	if first != nil {
		a.notes = append(a.notes, fmt.Sprintf("each class has the folders %s: if these are the classes, "+
			"call the outer folders train and val, or merge them", someNames(first, "")))
	}
}

// subfolders returns the direct subfolders of the given folders.
func subfolders(folders ...string) (list []string, err error) {
	for _, folder := range folders {
		names, err := entries(folder)
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			if at := filepath.Join(folder, name); isFolder(at) {
				list = append(list, at)
			}
		}
	}
	return list, nil
}

// list returns the files in the class folders, sorted by class.
func (a *imageFolder) list(folders []string) (list []picture, err error) {
	for _, folder := range folders {
		class := slices.Index(a.classes, filepath.Base(folder))
		if class < 0 {
			return nil, labelError{fmt.Errorf("data: %s: the training data has no such class", folder)}
		}
		paths, err := files(folder)
		if err != nil {
			return nil, err
		}
		for _, p := range paths {
			list = append(list, picture{p, class})
		}
	}
	slices.SortStableFunc(list, func(a, b picture) int { return a.class - b.class })
	return list, nil
}

// holdOut holds out every tenth picture of each class.
func (a *imageFolder) holdOut() {
	all := a.train
	a.train = nil
	for i, n := 0, 0; i < len(all); i++ {
		if n++; i > 0 && all[i].class != all[i-1].class {
			n = 1
		}
		if n%10 == 0 {
			a.held = append(a.held, all[i])
		} else {
			a.train = append(a.train, all[i])
		}
	}
}

// parts builds the data set's files: images and labels in idx format, and the class names.
func (a *imageFolder) parts(ctx context.Context, size, channels int) (parts []data.Part, err error) {
	defer func() {
		if err != nil {
			for _, p := range parts {
				p.Close()
			}
		}
	}()
	unread, firstHeld := 0, 0
	d := decoder{size: size, channels: channels, legacy: a.legacy}
	for i, list := range [][]picture{a.train, a.held} {
		firstHeld = len(d.seen)
		images, labels, bad, err := d.decodeAll(ctx, list)
		if err != nil {
			return parts, err
		}
		images.Path, labels.Path = a.path, a.path
		unread += len(bad)
		if all := len(a.train) + len(a.held); unread*10 > all {
			images.Close()
			labels.Close()
			return parts, fmt.Errorf("data: %d of %d files in %s can't be read: %s", unread, all, a.path, bad[0])
		}
		a.rest = append(a.rest, bad...)
		if i == 1 && labels.size == int64(len(data.IdxHeader(0))) {
			images.Close()
			labels.Close()
			break
		}
		parts = append(parts, images.Part, labels.Part)
		if i == 0 {
			parts = append(parts, data.Part{Path: a.path, Bytes: []byte(strings.Join(a.classes, "\n") + "\n")})
		}
	}
	if n := d.stretched.Load(); n > 0 {
		a.notes = append(a.notes, fmt.Sprintf("lossy WebP pictures get their true colors, unlike in earlier releases: %d", n))
	}
	a.notes = append(a.notes, d.seen.notes(firstHeld, "pictures")...)
	return parts, nil
}

// decodeAll decodes pictures in parallel. bad lists the unreadable ones, each with the reason.
func (d *decoder) decodeAll(ctx context.Context, list []picture) (images, labels *input, bad []string, err error) {
	size, channels := d.size, d.channels
	pixels, classes := newSpool(ctx), newSpool(ctx)
	defer func() {
		if err != nil {
			pixels.discard()
			classes.discard()
		}
	}()
	if _, err = pixels.Write(data.IdxHeader(0, channels, size, size)); err == nil {
		_, err = classes.Write(data.IdxHeader(0))
	}
	count := 0
	bar := work.Begin(ctx, "reading pictures", int64(len(list)))
	defer bar.End()
	var q ordered.Queue
	for i := 0; i < len(list) && err == nil; i++ {
		p := list[i]
		err = q.Go(size*size*channels, func() func() error {
			b, failed := d.readFile(p.path)
			return func() error {
				if bar.Add(1); failed != nil {
					bad = append(bad, fmt.Sprintf("%s: %v", p.path, failed))
					return nil
				}
				count++
				d.seen.add(b)
				_, err := pixels.Write(b)
				return cmp.Or(err, binary.Write(classes, binary.BigEndian, uint32(p.class)))
			}
		})
	}
	if err = q.Wait(err); err == nil {
		err = errors.Join(pixels.setHeader(data.IdxHeader(count, channels, size, size)),
			classes.setHeader(data.IdxHeader(count)))
	}
	return pixels.input(""), classes.input(""), bad, err
}

func (d *decoder) readFile(path string) ([]byte, error) {
	in, err := openInput(path)
	if err != nil {
		return nil, err
	}
	defer in.Close()
	return d.read(in)
}
