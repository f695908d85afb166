package checkpoint

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"shoal/internal/data"
	"shoal/internal/durable"
)

const (
	manifestFile = "manifest.json"
	historyName  = "history"
	runFile      = "run.json"
	damaged      = ".damaged" // suffix of a checkpoint that was set aside
	unaskedFile  = "unasked"  // marks a checkpoint that only the clock has called for
)

// ErrPartial marks a checkpoint that was never finished.
var ErrPartial = errors.New("it was not finished")

// ErrParts marks a step of which only some members' files are at hand.
var ErrParts = errors.New("it lacks files that other peers may have")

// OtherRunError says that a folder has the checkpoints of another run.
type OtherRunError struct {
	Dir     string
	RunFile string       // the other run's run file, if known
	Parent  *data.Parent // the model that it started from, or nil
}

func (e *OtherRunError) Error() string {
	return fmt.Sprintf("%s has the checkpoints of another run: give this run its own folder", e.Dir)
}

// Claim reserves dir for run, and creates it if necessary. It fails if dir belongs to another run.
func Claim(dir string, run Run) error {
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return err
	}
	// In this order, because another peer may claim the folder and begin to save meanwhile.
	entries, err := List(dir)
	if err != nil {
		return err
	}
	path := filepath.Join(dir, runFile)
	text, err := readSmall(path)
	switch {
	case err == nil:
		var owner Run
		if err := json.Unmarshal(text, &owner); err != nil {
			return fmt.Errorf("%s can't be read, so the checkpoints in %s can't be identified: %w", path, dir, err)
		}
		if owner.Task != run.Task {
			return &OtherRunError{dir, owner.RunFile, owner.Parent}
		}
		return nil
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	for _, e := range entries {
		if e.Manifest == nil {
			return fmt.Errorf("%s is there, but not %s: give this run its own folder", e.Path, path)
		}
		if e.Manifest.Task != run.Task {
			return &OtherRunError{dir, e.Manifest.RunFile, e.Manifest.Parent}
		}
	}
	return SetOwner(dir, run)
}

// SetOwner records that dir belongs to run. A run that starts afresh in a folder that it has claimed replaces the id of
// any earlier one with it.
func SetOwner(dir string, run Run) error {
	text, err := json.Marshal(run)
	if err != nil {
		return err
	}
	return writeFile(filepath.Join(dir, runFile), append(text, '\n'))
}

// OwnerOf returns the run that dir belongs to, or the zero Run if it isn't known.
func OwnerOf(dir string) (owner Run) {
	if text, err := readSmall(filepath.Join(dir, runFile)); err == nil && json.Unmarshal(text, &owner) == nil {
		return owner
	}
	entries, _ := List(dir) // Claim reports any error
	for _, e := range entries {
		if e.Manifest != nil {
			return e.Manifest.Run
		}
	}
	return Run{}
}

// DataOf returns the data set of the run that dir belongs to, or nil if it isn't known.
func DataOf(dir string) *data.Identity { return OwnerOf(dir).Data }

// FirstID returns the id of the first start of the run that dir belongs to, or "" if it isn't known.
func FirstID(dir string) string {
	owner := OwnerOf(dir)
	return cmp.Or(owner.FirstID, owner.ID)
}

// Entry is a checkpoint in a folder.
type Entry struct {
	Step     int
	Path     string
	Manifest *Manifest // nil if Err is set
	Hash     string    // hash of the manifest
	Err      error     // why the manifest can't be used; ErrPartial or ErrParts if it is missing
}

// NewestWhole returns the step of the last of entries that is whole, or 0.
func NewestWhole(entries []Entry) int {
	for _, e := range slices.Backward(entries) {
		if e.Whole() {
			return e.Step
		}
	}
	return 0
}

var stepName = regexp.MustCompile(`^step-([0-9]{9,10})$`)

func stepFolder(dir string, step int) string {
	return filepath.Join(dir, fmt.Sprintf("step-%09d", step))
}

// List returns the checkpoints in dir, sorted by step. It reads only their manifests.
func List(dir string) ([]Entry, error) {
	list, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	var entries []Entry
	for _, f := range list {
		m := stepName.FindStringSubmatch(f.Name())
		if m == nil || !f.IsDir() {
			continue
		}
		step, err := strconv.Atoi(m[1])
		if err != nil || step < 1 || step > maxStep {
			continue
		}
		e := Entry{Step: step, Path: filepath.Join(dir, f.Name())}
		e.Manifest, e.Hash, e.Err = readManifest(e.Path, step)
		if errors.Is(e.Err, ErrPartial) && len(readParts(e.Path, step)) > 0 {
			e.Err = ErrParts
		}
		entries = append(entries, e)
	}
	slices.SortFunc(entries, func(a, b Entry) int { return a.Step - b.Step })
	return entries, nil
}

func readManifest(path string, step int) (*Manifest, string, error) {
	text, err := readSmall(filepath.Join(path, manifestFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, "", ErrPartial
	}
	if err != nil {
		return nil, "", err
	}
	m, hash, err := Decode(text)
	if err == nil && m.Step != step {
		err = fmt.Errorf("manifest is for step %d", m.Step)
	}
	if err != nil {
		return nil, "", err
	}
	return m, hash, nil
}

// readSmall reads a file of at most maxManifest bytes.
func readSmall(path string) ([]byte, error) {
	info, err := os.Stat(path)
	if err != nil {
		return nil, err
	}
	if !info.Mode().IsRegular() || info.Size() > maxManifest {
		return nil, fmt.Errorf("%s is not a regular file or is too large (%d bytes, limit %d)",
			path, info.Size(), maxManifest)
	}
	return os.ReadFile(path)
}

// Sweep removes partial checkpoints and stray files, and returns the steps of the partial checkpoints. It must not run
// while a peer is saving.
func Sweep(dir string) (steps []int, err error) {
	entries, err := List(dir)
	if err != nil {
		return nil, err
	}
	for _, e := range entries {
		if errors.Is(e.Err, ErrPartial) {
			if err := os.RemoveAll(e.Path); err != nil {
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
		if name, _, _ := strings.Cut(f.Name(), ".part"); keep[f.Name()] || !fileName.MatchString(name) {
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
	if err := os.RemoveAll(e.Path + damaged); err != nil {
		return err
	}
	return durable.Rename(e.Path, e.Path+damaged)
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

// Unsealed reports whether the checkpoint has no manifest.
func (e *Entry) Unsealed() bool { return errors.Is(e.Err, ErrPartial) || errors.Is(e.Err, ErrParts) }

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

// pruneDamaged removes the checkpoints up to step that were set aside.
func pruneDamaged(dir string, step int) error {
	list, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, f := range list {
		name, aside := strings.CutSuffix(f.Name(), damaged)
		if m := stepName.FindStringSubmatch(name); aside && m != nil {
			if n, _ := strconv.Atoi(m[1]); n <= step {
				err = errors.Join(err, os.RemoveAll(filepath.Join(dir, f.Name())))
			}
		}
	}
	return err
}

// remove deletes a checkpoint. The manifest goes first, so that a failure leaves only a partial checkpoint.
func remove(path string) error {
	if err := os.Remove(filepath.Join(path, manifestFile)); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return os.RemoveAll(path)
}

// writeFile writes a file atomically, unless it already has these bytes.
func writeFile(path string, text []byte) error {
	if old, err := readSmall(path); err == nil && bytes.Equal(old, text) {
		return nil
	}
	return durable.Write(path, text, 0o666)
}
