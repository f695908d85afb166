package checkpoint

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"shoal/internal/durable"
)

// Sweep removes partial checkpoints and stray files, and returns the steps of the partial checkpoints. It must not run
// while a peer is saving.
func Sweep(dir string) (steps []int, err error) {
	entries, err := List(dir)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		if errors.Is(e.Err, ErrPartial) {
			if err := remove(e.Path); err != nil {
				return steps, err
			}
			steps = append(steps, e.Step)
		}
		if e.Err == nil {
			if err := tidy(e.Path, e.Manifest); err != nil {
				return steps, err
			}
		}
	}
	return steps, nil
}

// tidy removes the files that a checkpoint's manifest doesn't list. They come from saves that were interrupted.
func tidy(path string, m *Manifest) error {
	list, err := os.ReadDir(path)
	if err != nil || marked(path, partsFile) {
		return err
	}
	keep := map[string]bool{manifestFile: true}
	for _, f := range m.Files {
		keep[f.Name] = true
	}
	var errs []error
	for _, f := range list {
		if name, _ := durable.Unfinished(f.Name()); keep[f.Name()] || !fileName.MatchString(name) || !f.Type().IsRegular() {
			continue // others may be about to write the same manifest
		}
		if err := os.Remove(filepath.Join(path, f.Name())); err != nil && !errors.Is(err, fs.ErrNotExist) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

// SetAside renames an unusable checkpoint so that List skips it. It is removed once the run reaches its step again.
func SetAside(e Entry) error {
	return durable.Rename(e.Path, durable.FreeName(e.Path+damaged))
}

// prune removes old checkpoints, and tidies the rest. It leaves the newest keep that were asked for, and the newest
// that is whole. Of those that are newer than that, it leaves two, since the other peers may still lack the last.
// It ignores steps after the given one. Other peers may prune the same folder at the same time.
func prune(dir string, step, keep int) error {
	entries, err := List(dir)
	if err != nil {
		return err
	}
	var errs []error
	sealed, whole := 0, false // among the newer ones
	for _, e := range slices.Backward(entries) {
		switch {
		case e.Step > step, e.Step == step && errors.Is(e.Err, ErrParts):
		case e.Err == nil:
			asked, first := keep > 0 && !marked(e.Path, unaskedFile), !whole && e.Whole()
			if asked {
				keep--
			}
			if asked || first || !whole && sealed < 2 {
				errs = append(errs, tidy(e.Path, e.Manifest))
			} else {
				errs = append(errs, remove(e.Path))
			}
			sealed, whole = sealed+1, whole || first
		case e.Unsealed():
			errs = append(errs, remove(e.Path))
		}
	}
	return errors.Join(append(errs, pruneDamaged(dir, step))...)
}

// RemoveUnasked removes the checkpoints that only the clock has called for.
func RemoveUnasked(dir string) error {
	entries, err := List(dir)
	for _, e := range entries {
		if marked(e.Path, unaskedFile) {
			err = errors.Join(err, remove(e.Path))
		}
	}
	return err
}

var damagedName = regexp.MustCompile(`^step-([0-9]{9,10})\.damaged(-[0-9]{1,3})?$`)

// pruneDamaged removes the checkpoints up to step that were set aside.
func pruneDamaged(dir string, step int) error {
	list, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, f := range list {
		if m := damagedName.FindStringSubmatch(f.Name()); m != nil && f.IsDir() {
			if n, _ := strconv.Atoi(m[1]); n <= step {
				err = errors.Join(err, remove(filepath.Join(dir, f.Name())))
			}
		}
	}
	return err
}

// remove deletes a checkpoint. The manifest goes first, so that a failure leaves only a partial checkpoint.
func remove(path string) error {
	if err := durable.RemoveOwn(path, func(name string) bool { return name == manifestFile }); err != nil {
		return err
	}
	return durable.RemoveOwn(path, inStep)
}

// inStep reports whether Shoal gives this name to a file in a step's folder.
func inStep(name string) bool {
	return name == manifestFile || name == unaskedFile || name == partsFile || partName.MatchString(name) ||
		fileName.MatchString(name)
}

// onlyForeign reports whether a step's folder is there only because the user has put something into it.
func onlyForeign(path string) bool {
	files, _ := os.ReadDir(path)
	return len(files) > 0 && !slices.ContainsFunc(files, func(f fs.DirEntry) bool {
		name, _ := durable.Unfinished(f.Name())
		return f.Type().IsRegular() && inStep(name)
	})
}

// Remove deletes all that this package has written to dir, and dir itself if nothing else is in it.
func Remove(dir string) error {
	owner := OwnerOf(dir)
	if owner.Task == "" { // a process may have locked it, and got no further
		return durable.RemoveOwn(dir, func(name string) bool { return name == durable.LockName })
	}
	entries, err := List(dir)
	for _, e := range entries {
		err = errors.Join(err, remove(e.Path))
	}
	parent := filepath.Join(dir, parentFolder)
	if info, missing := os.Lstat(parent); missing == nil && info.IsDir() {
		err = errors.Join(err, durable.RemoveOwn(parent, owner.inParent))
	}
	if err = errors.Join(err, pruneDamaged(dir, maxStep)); err != nil {
		return err // what is left must keep its owner
	}
	return durable.RemoveOwn(dir, func(name string) bool { return name == runFile || name == durable.LockName })
}

// HowToDiscard tells a user how to be rid of the checkpoints in dir, without losing anything else that is there.
func HowToDiscard(dir string) string {
	advice, owner := "delete "+dir, OwnerOf(dir)
	fs.WalkDir(os.DirFS(dir), ".", func(at string, _ fs.DirEntry, _ error) error {
		at, _ = durable.Unfinished(at)
		top, name, _ := strings.Cut(at, "/")
		switch {
		case slices.Contains([]string{".", runFile, durable.LockName, parentFolder}, at):
		case top == parentFolder && owner.inParent(name):
		case stepName.MatchString(top) && (name == "" || inStep(name)):
		default:
			advice = "move the step-* folders out of " + dir
			return fs.SkipAll
		}
		return nil
	})
	return advice
}
