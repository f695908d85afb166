package checkpoint

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"shoal/fsdp"
	"shoal/internal/durable"
)

// The files of a checkpoint may be spread over the folders of several peers. Each peer then reads what it needs from
// whoever has it (docs/internals/protocol.md, rule 54).

// Listing is what a folder has of one step.
type Listing struct {
	Step     int      `json:"step"`
	Manifest []byte   `json:"manifest"` // as stored; nil if there is none
	Parts    [][]byte `json:"parts"`    // their records, as stored
	Files    []string `json:"files"`
}

// Listings returns what dir has. It reads no tensors.
func Listings(dir string) (list []Listing) {
	entries, _ := List(dir) // what can't be listed has nothing
	for _, e := range entries {
		list = append(list, listingOf(e.Path, e.Step))
	}
	return list
}

func listingOf(path string, step int) Listing {
	l := Listing{Step: step}
	files, _ := os.ReadDir(path)
	for _, f := range files {
		switch name := f.Name(); {
		case fileName.MatchString(name):
			l.Files = append(l.Files, name)
		case name == manifestFile:
			l.Manifest, _ = readSmall(filepath.Join(path, name)) // Open reports that for the peer's own folder
		case partName.MatchString(name):
			if text, err := readSmall(filepath.Join(path, name)); err == nil {
				l.Parts = append(l.Parts, text)
			}
		}
	}
	return l
}

// Locate returns the path of a file in dir. It fails if the name, which may come from another peer, is not valid.
func Locate(dir string, step int, f File) (string, error) {
	if dir == "" || step < 1 || step > maxStep || !fileName.MatchString(f.Name) {
		return "", fmt.Errorf("there is no file %.80q of step %d", f.Name, step)
	}
	return filepath.Join(stepFolder(dir, step), f.Name), nil
}

// Check returns an error unless the file at path is f.
func (f File) Check(ctx context.Context, path string) error {
	got, err := hashFile(ctx, path)
	if err != nil {
		return err
	}
	if hash := hex.EncodeToString(got.SHA256[:]); hash != f.SHA256 {
		return fmt.Errorf("%s is damaged: its SHA-256 is %.12s, want %.12s", path, hash, f.SHA256)
	}
	return nil
}

// Source is another peer's folder.
type Source interface {
	// ReadAt fills p from a file, which that peer has checked against its hash.
	ReadAt(step int, f File, p []byte, offset int64) error
}

// Elsewhere is a Source and what it has.
type Elsewhere struct {
	Source
	Listings []Listing
	Silent   bool // it hasn't listed what it has
}

// remoteFile reads a file from the first of several sources that works.
type remoteFile struct {
	step int
	file File
	from []Source
}

func (r *remoteFile) ReadAt(p []byte, offset int64) (n int, err error) {
	for ; len(r.from) > 0; r.from = r.from[1:] {
		if err = r.from[0].ReadAt(r.step, r.file, p, offset); err == nil {
			return len(p), nil
		}
	}
	return 0, fmt.Errorf("no peer serves %s of step %d: %w", r.file.Name, r.step, cmp.Or(err, ErrParts))
}

// Spread is the checkpoints of one task in this peer's folder and those of others.
type Spread struct {
	Dir    string // may be empty
	Others []Elsewhere
	Task   string // see Run
	Layout *fsdp.Layout
}

// Steps returns the steps of which anybody has anything, the newest first.
func (s *Spread) Steps() (steps []int) {
	for _, o := range append([]Elsewhere{{Listings: Listings(s.Dir)}}, s.Others...) {
		for _, l := range o.Listings {
			if l.Manifest != nil || l.Parts != nil {
				steps = append(steps, l.Step)
			}
		}
	}
	slices.SortFunc(steps, func(a, b int) int { return b - a })
	return slices.Compact(steps)
}

// survey is what all folders have of one step.
type survey struct {
	path      string // of the step in this peer's folder
	manifests []*Manifest
	parts     []*record
	here      map[string]bool
	there     map[string][]Source
	fault     error // the first damage that was found
}

func (s *Spread) survey(step int) *survey {
	v := &survey{path: stepFolder(s.Dir, step), here: map[string]bool{}, there: map[string][]Source{}}
	add := func(l Listing) {
		m, _, err := Decode(l.Manifest)
		if err == nil && m.Step == step && m.Task == s.Task {
			v.manifests = append(v.manifests, m)
		} else if l.Manifest != nil {
			v.fault = cmp.Or(v.fault, err)
		}
		for _, text := range l.Parts {
			if p := decodePart(text, step); p != nil && p.Task == s.Task {
				v.parts = append(v.parts, p)
			}
		}
	}
	if s.Dir != "" {
		own := listingOf(v.path, step)
		add(own)
		for _, name := range own.Files {
			v.here[name] = true
		}
	}
	for _, o := range s.Others {
		if i := slices.IndexFunc(o.Listings, func(l Listing) bool { return l.Step == step }); i >= 0 {
			add(o.Listings[i])
			for _, name := range o.Listings[i].Files {
				v.there[name] = append(v.there[name], o.Source)
			}
		}
	}
	return v
}

// lacks returns the names of m's files that nobody has.
func (v *survey) lacks(m *Manifest) (names []string) {
	for _, f := range m.Files {
		if !v.here[f.Name] && len(v.there[f.Name]) == 0 {
			names = append(names, f.Name)
		}
	}
	return names
}

// complete returns a manifest whose files all exist, or nil. name, unless it is empty, is the state that it must have.
func (v *survey) complete(layout *fsdp.Layout, name string) *Manifest {
	parts := slices.DeleteFunc(slices.Clone(v.parts), func(p *record) bool { return v.lacks(&p.Manifest) != nil })
	for _, m := range append(slices.Clone(v.manifests), joinAny(parts, layout)) {
		if m != nil && v.lacks(m) == nil && (name == "" || Name(m.Position) == name) {
			return m
		}
	}
	return nil
}

// Has reports whether the files of the state at p exist between all peers. It doesn't verify them.
func (s *Spread) Has(p fsdp.Position) bool {
	return s.survey(p.Step).complete(s.Layout, Name(p)) != nil
}

// Open opens and verifies the checkpoint of a step. name, unless it is empty, is the state that it must have. The error
// wraps ErrParts if files are missing, and none was found to be damaged.
func (s *Spread) Open(ctx context.Context, step int, name string) (*Checkpoint, error) {
	v := s.survey(step)
	good := map[string]bool{}
	for ctx.Err() == nil {
		m := v.complete(s.Layout, name)
		if m == nil {
			return nil, v.whyNot()
		}
		elsewhere := map[string]*remoteFile{}
		for _, f := range m.Files {
			if v.here[f.Name] && !good[f.Name] {
				err := f.Check(ctx, filepath.Join(v.path, f.Name))
				v.here[f.Name], good[f.Name], v.fault = err == nil, err == nil, cmp.Or(v.fault, err)
			}
			if !v.here[f.Name] {
				r := &remoteFile{step, f, v.there[f.Name]}
				_, _ = r.ReadAt(nil, 0) // drops the sources whose copy is damaged
				v.there[f.Name], elsewhere[f.Name] = r.from, r
			}
		}
		if v.lacks(m) == nil {
			return open(Entry{Step: step, Path: v.path, Manifest: m}, good, elsewhere)
		}
	}
	return nil, context.Cause(ctx)
}

func (v *survey) whyNot() error {
	switch {
	case v.fault != nil:
		return v.fault
	case len(v.manifests) > 0 && v.lacks(v.manifests[0]) != nil:
		return fmt.Errorf("%w: %s", ErrParts, someOf(v.lacks(v.manifests[0])))
	}
	return ErrParts
}

// someOf names the first few of a list.
func someOf(names []string) string {
	if len(names) > 3 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:3], ", "), len(names)-3)
	}
	return strings.Join(names, ", ")
}

// copyChunk is the number of bytes that Fetch asks for at a time.
const copyChunk = 1 << 20

// Fetch copies the files of a checkpoint that the folder lacks, and checks each against its hash. from returns the
// sources of a file, or none if this peer doesn't want it. rank is that of its writer, or -1 for the history.
//
// Fetch may run beside the Saver's other methods if it is called on a copy.
func (s *Saver) Fetch(saved *fsdp.Saved, from func(rank int) []Source) error {
	step := saved.Position.Step
	dir := stepFolder(s.Dir, step)
	if isWhole(dir, step) {
		return nil
	}
	wanted, size := []*remoteFile(nil), int64(0)
	for _, f := range listOf(saved.Files) {
		unit, rank := 0, -1
		_, _ = fmt.Sscanf(f.Name, "unit-%d.rank-%d.", &unit, &rank) // the history has neither
		if sources := from(rank); len(sources) > 0 && fileName.MatchString(f.Name) && !marked(dir, f.Name) {
			wanted, size = append(wanted, &remoteFile{step, f, sources}), size+f.Bytes
		}
	}
	if wanted == nil {
		return nil
	}
	if err := checkRoom(s.Dir, size); err != nil {
		return err
	}
	if err := writeFile(filepath.Join(dir, partsFile), nil); err != nil {
		return err
	}
	for _, r := range wanted {
		if err := r.copyTo(filepath.Join(dir, r.file.Name)); err != nil {
			return err
		}
	}
	return prune(s.Dir, step, s.Keep)
}

func (r *remoteFile) copyTo(path string) error {
	temp := path + ".part" + newTag()
	f, err := os.Create(temp)
	if err != nil {
		return err
	}
	defer os.Remove(temp)
	// The wrapper hides f's ReadFrom, which would use a smaller buffer.
	_, err = io.CopyBuffer(struct{ io.Writer }{f}, io.NewSectionReader(r, 0, r.file.Bytes), make([]byte, copyChunk))
	if err = errors.Join(err, durable.Sync(f), f.Close()); err == nil {
		err = r.file.Check(context.Background(), temp)
	}
	if err != nil {
		return err
	}
	return durable.Place(temp, path)
}
