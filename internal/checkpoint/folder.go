package checkpoint

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"

	"shoal/internal/data"
	"shoal/internal/durable"
	"shoal/internal/resume"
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

// Summarize returns what package resume needs to know of each entry.
func Summarize(entries []Entry) (list resume.Listing) {
	for _, e := range entries {
		c := resume.Checkpoint{Step: e.Step, Sealed: !e.Unsealed(), Whole: e.Whole()}
		if m := e.Manifest; m != nil {
			c.State, c.Start, c.First = Name(m.Position), m.ID, m.FirstID
		}
		list = append(list, c)
	}
	return list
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
		} else if errors.Is(e.Err, ErrPartial) && onlyForeign(e.Path) {
			continue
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

// Unsealed reports whether the checkpoint has no manifest.
func (e *Entry) Unsealed() bool { return errors.Is(e.Err, ErrPartial) || errors.Is(e.Err, ErrParts) }

// writeFile writes a file atomically, unless it already has these bytes.
func writeFile(path string, text []byte) error {
	if old, err := readSmall(path); err == nil && bytes.Equal(old, text) {
		return nil
	}
	return durable.Write(path, text, 0o666)
}

// Copy puts the checkpoints of the folder from into the empty folder to. Their files never change, so it makes hard
// links where it can.
func Copy(to, from string) error {
	owner := OwnerOf(from)
	entries, err := List(from)
	if err == nil {
		err = SetOwner(to, owner)
	}
	copyAll := func(sub string, wanted func(string) bool) {
		files, _ := os.ReadDir(filepath.Join(from, sub)) // resuming reports what is missing
		for _, f := range files {
			if err == nil && wanted(f.Name()) {
				err = copyFile(filepath.Join(to, sub, f.Name()), filepath.Join(from, sub, f.Name()))
			}
		}
	}
	copyAll(parentFolder, owner.inParent)
	for _, e := range entries { // the manifest comes last, as in a save
		copyAll(filepath.Base(e.Path), func(name string) bool { return inStep(name) && name != manifestFile })
		copyAll(filepath.Base(e.Path), func(name string) bool { return name == manifestFile })
	}
	return err
}

func copyFile(to, from string) error {
	if err := os.MkdirAll(filepath.Dir(to), 0o777); err != nil || os.Link(from, to) == nil {
		return err
	}
	f, err := os.Open(from)
	if err != nil {
		return err
	}
	defer f.Close()
	temp, err := durable.StreamBeside(to, 0o666, func(w io.Writer) error {
		_, err := io.Copy(w, f)
		return err
	})
	if err != nil {
		return err
	}
	return durable.Place(temp, to)
}
