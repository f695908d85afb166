package checkpoint

import (
	"bytes"
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"shoal/internal/data"
	"shoal/internal/durable"
)

// parentFolder holds the configuration and tokenizer of the model that the run started from (the parent). With these
// files, a checkpoint can be resumed and exported even after the parent is gone.
const parentFolder = "parent"

// SaveParent stores the parent's configuration and tokenizer files, keyed by name, in a folder of checkpoints.
func SaveParent(dir string, files map[string][]byte, notice func(string)) error {
	dir = filepath.Join(dir, parentFolder)
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return err
	}
	for name, content := range files {
		path := filepath.Join(dir, name)
		if _, err := os.Lstat(path); err == nil {
			if old, _ := os.ReadFile(path); bytes.Equal(old, content) {
				continue
			}
			if err := durable.BackUp(path, "the run needs that name for a file of its model", notice); err != nil {
				return err
			}
		}
		if err := writeFile(path, content); err != nil {
			return err
		}
	}
	return nil
}

// inParent reports whether SaveParent stores a file of this name for r.
func (r *Run) inParent(name string) bool {
	if r.Parent == nil {
		return false
	}
	return slices.ContainsFunc(r.Parent.Files.Files, func(f data.File) bool { return f.Name == name && !f.Weights() })
}

func (e *Entry) parentPath() string { return filepath.Join(filepath.Dir(e.Path), parentFolder) }

// OpenParent opens and verifies what SaveParent stored. The checkpoint's run must have a parent.
func (e *Entry) OpenParent(ctx context.Context) (*data.Local, error) {
	want := data.Identity{Kind: data.ModelKind}
	var names []string
	for _, f := range e.Manifest.Parent.Files.Files {
		if !f.Weights() {
			want.Files, names = append(want.Files, f), append(names, f.Name)
		}
	}
	if _, err := want.Chunks(); err != nil {
		return nil, fmt.Errorf("%s is damaged: %w", e.Path, err)
	}
	files, err := data.OpenModel(ctx, e.parentPath(), names)
	if err != nil {
		return nil, fmt.Errorf("%w: copy the whole folder of checkpoints, not only a step", err)
	}
	if differs := want.Compare(files.Manifest().Identity); differs != "" {
		files.Close()
		return nil, fmt.Errorf("%s is damaged: %s", e.parentPath(), differs)
	}
	return files, nil
}

// ParentFiles verifies what SaveParent stored and returns its folder, or nil if the run has no parent.
func (e *Entry) ParentFiles() (fs.FS, error) {
	if e.Manifest.Parent == nil {
		return nil, nil
	}
	files, err := e.OpenParent(context.Background())
	if err != nil {
		return nil, err
	}
	return parentFS{os.DirFS(e.parentPath()), &e.Manifest.Run}, files.Close()
}

// parentFS hides the user's files in that folder, which would be taken for the model's.
type parentFS struct {
	all fs.FS
	run *Run
}

func (p parentFS) Open(name string) (fs.File, error) {
	if name != "." && !p.run.inParent(name) {
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
	}
	return p.all.Open(name)
}
