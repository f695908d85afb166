package checkpoint

import (
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"shoal/fsdp"
	"shoal/internal/safetensors"
	"shoal/kernel"
)

// Checkpoint is a complete checkpoint, open for reading. It is not safe for concurrent use.
type Checkpoint struct {
	Entry
	pieces  map[string][]piece     // by prefixed name of the tensor, ascending
	checked map[string]bool        // files whose hash has been verified
	remote  map[string]*remoteFile // the files that are read from other peers
	name    string                 // name of the open file
	file    *safetensors.File
}

// piece is a part of a tensor in a file.
type piece struct {
	first, n int
	file     string
	name     string // its prefixed name in that file
}

// Open opens a checkpoint that List found, and fails if any file is missing. A file's hash is checked when it is first
// read, or by Verify.
func Open(e Entry) (*Checkpoint, error) {
	if e.Err != nil {
		return nil, e.Err
	}
	if err := e.present(); err != nil {
		return nil, err
	}
	return open(e, map[string]bool{}, nil)
}

func open(e Entry, checked map[string]bool, remote map[string]*remoteFile) (*Checkpoint, error) {
	c := &Checkpoint{Entry: e, pieces: map[string][]piece{}, checked: checked, remote: remote}
	for _, f := range e.Manifest.Files {
		if err := c.index(f.Name); err != nil {
			c.Close()
			return nil, err
		}
	}
	for name := range c.pieces {
		slices.SortFunc(c.pieces[name], func(a, b piece) int { return a.first - b.first })
	}
	return c, nil
}

// Spread reports whether some of c's files are read from other peers.
func (c *Checkpoint) Spread() bool { return len(c.remote) > 0 }

// Newest returns the Name of the newest checkpoint e in dir that satisfies fits(e) and has all its files, or "" if
// there is none. It doesn't verify the files.
func Newest(dir string, fits func(e Entry) bool) string {
	entries, err := List(dir)
	if err != nil {
		return ""
	}
	for _, e := range slices.Backward(entries) {
		if e.Err != nil || !fits(e) {
			continue
		}
		if c, err := Open(e); err == nil {
			c.Close()
			return Name(e.Manifest.Position)
		}
	}
	return ""
}

// Find returns the checkpoint that path names: one step's folder, or the newest finished checkpoint in a folder of
// checkpoints. It returns nil if path is neither.
func Find(path string) (*Entry, error) {
	path, err := filepath.EvalSymlinks(path)
	if err == nil {
		path, err = filepath.Abs(path)
	}
	if err != nil {
		return nil, nil
	}
	dir := path
	if stepName.MatchString(filepath.Base(path)) {
		dir = filepath.Dir(path)
	}
	entries, _ := List(dir) // what can't be listed has no checkpoints
	for _, e := range slices.Backward(entries) {
		if e.Path != path && (dir != path || e.Unsealed()) {
			continue
		}
		if e.Err != nil {
			return nil, fmt.Errorf("the checkpoint %s can't be used: %w", e.Path, e.Err)
		}
		return &e, nil
	}
	return nil, nil
}

// present returns an error if files are missing or have the wrong size.
func (e *Entry) present() error {
	var missing []string
	for _, f := range e.Manifest.Files {
		info, err := os.Stat(filepath.Join(e.Path, f.Name))
		switch {
		case errors.Is(err, fs.ErrNotExist):
			missing = append(missing, f.Name)
		case err != nil:
			return err
		case info.Size() != f.Bytes:
			return fmt.Errorf("%s has %d bytes, want %d: it was cut short or changed",
				filepath.Join(e.Path, f.Name), info.Size(), f.Bytes)
		}
	}
	if len(missing) == 0 {
		return nil
	}
	advice := "copy the files of all peers into one folder"
	if e.Manifest.Version == withIslands {
		advice = "copy that checkpoint from another site"
	}
	return fmt.Errorf("%s lacks %s, which other peers may have: %s", e.Path, someOf(missing), advice)
}

func (c *Checkpoint) open(name string) (err error) {
	if c.name == name && c.file != nil {
		return nil
	}
	c.Close()
	if r := c.remote[name]; r != nil {
		c.file, err = safetensors.NewFile(name, r, r.file.Bytes)
	} else {
		c.file, err = safetensors.Open(filepath.Join(c.Path, name))
	}
	c.name = name
	return err
}

// Close closes the open file, if any.
func (c *Checkpoint) Close() {
	if c.file != nil {
		c.file.Close()
		c.file = nil
	}
}

// index finds the pieces in a file.
func (c *Checkpoint) index(file string) error {
	if isHistory(file) || isUpdate(file) {
		return nil
	}
	if err := c.open(file); err != nil {
		return fmt.Errorf("a file is damaged: %w", err)
	}
	metadata := c.file.Metadata()
	for _, t := range c.file.Tensors() {
		state, name, _ := strings.Cut(t.Name, ":")
		at, err := strconv.Atoi(metadata[firstKey+name])
		if err != nil || at < 0 || t.DType != safetensors.F32 {
			return fmt.Errorf("%s is damaged: tensor %.80q has an invalid offset or dtype", filepath.Join(c.Path, file), t.Name)
		}
		if of, ok := metadata[ofKey+name]; ok {
			name = of
		}
		key := state + ":" + name
		c.pieces[key] = append(c.pieces[key], piece{at, t.Elements(), file, t.Name})
	}
	return nil
}

// Verify checks the hash of every file. It stops early if ctx ends.
func (c *Checkpoint) Verify(ctx context.Context) error {
	for _, f := range c.Manifest.Files {
		if err := c.verify(ctx, f); err != nil {
			return err
		}
	}
	return nil
}

func (c *Checkpoint) verify(ctx context.Context, f File) error {
	if c.remote[f.Name] != nil { // its peer checks it
		return nil
	}
	if err := f.Check(ctx, filepath.Join(c.Path, f.Name)); err != nil {
		return err
	}
	c.checked[f.Name] = true
	return nil
}

// trust verifies a file's hash and opens it.
func (c *Checkpoint) trust(name string) error {
	if !c.checked[name] {
		i := slices.IndexFunc(c.Manifest.Files, func(f File) bool { return f.Name == name })
		if err := c.verify(context.Background(), c.Manifest.Files[i]); err != nil {
			return err
		}
	}
	return c.open(name)
}

// Read fills dst with a tensor's values, starting at index first. They may come from the files of several owners.
func (c *Checkpoint) Read(s fsdp.State, name string, first int, dst []float32) error {
	key := prefix[s] + name
	for len(dst) > 0 {
		i := slices.IndexFunc(c.pieces[key], func(p piece) bool { return p.first <= first && first < p.first+p.n })
		if i < 0 {
			return fmt.Errorf("%s has no element %d of %s", c.Path, first, key)
		}
		p := c.pieces[key][i]
		n := min(len(dst), p.first+p.n-first)
		if err := c.trust(p.file); err != nil {
			return err
		}
		if err := c.file.ReadAt(p.name, first-p.first, kernel.Bytes(dst[:n])); err != nil {
			return err
		}
		first, dst = first+n, dst[n:]
	}
	return nil
}

// History returns the loss of every step so far, and the recorded state hashes in order of step.
func (c *Checkpoint) History() (losses []float64, hashes []fsdp.StepHash, err error) {
	name := c.Manifest.history()
	if err := c.trust(name); err != nil {
		return nil, nil, err
	}
	t, ok := c.file.Tensor(lossName)
	if !ok || t.DType != safetensors.F64 || t.Elements() != c.Manifest.Step {
		return nil, nil, fmt.Errorf("%s is damaged: it doesn't hold the losses of %d steps",
			filepath.Join(c.Path, name), c.Manifest.Step)
	}
	b := make([]byte, t.Bytes())
	if err := c.file.ReadAt(lossName, 0, b); err != nil {
		return nil, nil, err
	}
	for ; len(b) > 0; b = b[8:] {
		losses = append(losses, math.Float64frombits(binary.LittleEndian.Uint64(b)))
	}
	for key, h := range c.file.Metadata() {
		if text, ok := strings.CutPrefix(key, hashKey); ok {
			step, err := strconv.Atoi(text)
			if err != nil {
				return nil, nil, fmt.Errorf("%s is damaged: %.80q is not a step", filepath.Join(c.Path, name), key)
			}
			var hash fsdp.Hash
			if err := hash.UnmarshalText([]byte(h)); err != nil {
				return nil, nil, fmt.Errorf("%s is damaged: %w", filepath.Join(c.Path, name), err)
			}
			hashes = append(hashes, fsdp.StepHash{Step: step, Hash: hash})
		}
	}
	slices.SortFunc(hashes, func(a, b fsdp.StepHash) int { return cmp.Compare(a.Step, b.Step) })
	return losses, hashes, nil
}

// Resume returns the checkpoint as an engine reads it.
func (c *Checkpoint) Resume() (r *fsdp.Resume, err error) {
	r = &fsdp.Resume{Position: c.Manifest.Position, Read: c.Read}
	if r.Losses, r.StepHashes, err = c.History(); err == nil {
		r.Evaluations, err = c.Evaluations()
	}
	if err != nil {
		return nil, fmt.Errorf("checkpoint: %w", err)
	}
	if story := c.file.Metadata()[storyKey]; story != "" { // Evaluations has opened the history
		r.Story = []byte(story)
	}
	return r, nil
}

// Evaluations returns the evaluations so far.
func (c *Checkpoint) Evaluations() (list []fsdp.Evaluation, err error) {
	name := c.Manifest.history()
	if err := c.trust(name); err != nil {
		return nil, err
	}
	if err := json.Unmarshal([]byte(cmp.Or(c.file.Metadata()[evalKey], "null")), &list); err != nil {
		return nil, fmt.Errorf("%s is damaged: %w", filepath.Join(c.Path, name), err)
	}
	return list, nil
}
