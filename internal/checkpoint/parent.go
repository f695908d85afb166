package checkpoint

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"shoal/internal/data"
)

// parentFolder holds the configuration and tokenizer of the model that the run started from (the parent). With these
// files, a checkpoint can be resumed and exported even after the parent is gone.
const parentFolder = "parent"

// SaveParent stores the parent's configuration and tokenizer files, keyed by name, in a folder of checkpoints.
func SaveParent(dir string, files map[string][]byte) error {
	dir = filepath.Join(dir, parentFolder)
	if err := os.MkdirAll(dir, 0o777); err != nil {
		return err
	}
	for name, content := range files {
		if err := writeFile(filepath.Join(dir, name), content); err != nil {
			return err
		}
	}
	return nil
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
	return os.DirFS(e.parentPath()), files.Close()
}
