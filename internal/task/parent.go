package task

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"shoal/internal/checkpoint"
	"shoal/internal/data"
	"shoal/internal/dataserve"
	"shoal/internal/pretrained"
	"shoal/internal/setting"
	"shoal/internal/text"
	"shoal/runfile"
)

// ParentChunks holds the files of the model that a run starts from: a *data.Local or a *dataserve.Fetcher.
type ParentChunks interface {
	data.ChunkSource
	Manifest() *data.Manifest
}

// A LocalParent is a model on this machine that a run can start from.
type LocalParent struct {
	Path  string // its folder; for a checkpoint, the folder of one step
	Name  string
	Model runfile.Model

	commit     string            // if it is in Hugging Face's cache
	checkpoint *checkpoint.Entry // nil for a model folder
}

// IsCheckpoint reports whether p is a checkpoint rather than a model folder.
func (p *LocalParent) IsCheckpoint() bool { return p.checkpoint != nil }

// FindParent reads the architecture of the model folder or checkpoint at path.
func FindParent(path string) (*LocalParent, error) {
	folder, err := pretrained.Dir(path)
	if err != nil {
		return nil, err
	}
	if _, err := os.Lstat(filepath.Join(path, pretrained.ConfigFile)); err != nil {
		if e, err := checkpoint.Find(path); err != nil {
			return nil, err
		} else if e != nil {
			return checkpointParent(e)
		}
	}
	m, err := pretrained.Architecture(folder)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	p := &LocalParent{Path: path, Model: m}
	p.Name, p.commit = NameOfFolder(path)
	return p, nil
}

func checkpointParent(e *checkpoint.Entry) (*LocalParent, error) {
	run, err := runfile.Parse([]byte(e.Manifest.RunFile))
	if err != nil {
		return nil, fmt.Errorf("%s: %w", e.Path, err)
	}
	if run.Model.Type == runfile.Custom {
		return nil, fmt.Errorf("%s holds a Go program's own model: only that program can train it", e.Path)
	}
	if run.LoRA.On() {
		return nil, fmt.Errorf("%s holds an adapter: export it, and start from the exported folder", e.Path)
	}
	name := fmt.Sprintf("%s at step %d", run.Name, e.Step)
	return &LocalParent{Path: e.Path, Name: name, Model: run.Model.Resolved(), checkpoint: e}, nil
}

// NameOfFolder returns a name for a model that doesn't reveal its path. It recognizes the layout of Hugging Face's
// cache, models--OWNER--NAME/snapshots/COMMIT. For other folders, commit is empty.
func NameOfFolder(path string) (name, commit string) {
	if abs, err := filepath.Abs(path); err == nil {
		path = abs
	}
	name = filepath.Base(path)
	if repo, ok := strings.CutPrefix(filepath.Base(filepath.Join(path, "..", "..")), "models--"); ok {
		if pretrained.IsCommit(name) {
			commit = name
		}
		name = strings.Replace(repo, "--", "/", 1)
	}
	return text.Line(name), commit
}

// openParent opens the files of the model that the run starts from, if there is one.
func (t *Task) openParent(ctx context.Context, in *Inputs) (err error) {
	switch {
	case in.joined != nil:
		err = t.joinParent(ctx, in)
	case t.Run.Model.From != "":
		err = t.openLocalParent(ctx, t.Run.Model.From, t.Run.LoRA.From, in)
	case t.Run.LoRA.On():
		err = t.openCachedBase(ctx, in)
	case in.Resume != "":
		err = t.openSavedParent(ctx, in.Resume)
	}
	if t.Parent = in.Parent; err == nil && t.ParentChunks != nil {
		t.Parent = data.Folder(ctx, t.ParentChunks.Manifest(), t.ParentChunks)
	}
	return err
}

// openLocalParent hashes the model at path, with its adapter if it has one. A checkpoint is exported first, so that
// peers only ever share folders.
func (t *Task) openLocalParent(ctx context.Context, path, adapter string, in *Inputs) error {
	parent, err := FindParent(path)
	if err != nil {
		return err
	}
	if err := t.Run.Model.CheckParent(parent.Model); err != nil && in.joined == nil { // joiners compare the files
		return err
	}
	dir := parent.Path
	if parent.checkpoint != nil {
		if in.DataOnly {
			return t.openSavedParent(ctx, filepath.Dir(dir))
		}
		if dir, err = os.MkdirTemp("", "shoal-parent-"); err != nil {
			return err
		}
		t.exported = dir
		defer os.RemoveAll(dir) // open files stay readable; on Windows, Close removes them
		if err := in.Export(ctx, *parent.checkpoint, dir, nil); err != nil {
			return fmt.Errorf("copy the model of %s to a temporary folder: %v", parent.Path, err)
		}
	}
	names, err := pretrained.Files(os.DirFS(dir))
	if in.DataOnly && (err == nil || errors.Is(err, pretrained.ErrNoWeights)) {
		names, err = pretrained.CompanionNames(os.DirFS(dir))
	}
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	names, dirOf := withAdapter(dir, names, adapter)
	files, err := data.OpenModelIn(ctx, dirOf, names, t.cache)
	if err != nil {
		return err
	}
	t.ParentChunks, t.Origin = files, &data.Parent{Name: parent.Name, Revision: parent.commit,
		Files: files.Manifest().Identity}
	if adapter != "" {
		name, commit := NameOfFolder(adapter)
		t.Origin.Adapter = strings.TrimSuffix(name+"@"+commit, "@")
	}
	return nil
}

// openSavedParent opens the parent's files that were saved with the checkpoints in dir. These don't include the
// parent's weights, but a resumed run doesn't need them.
func (t *Task) openSavedParent(ctx context.Context, dir string) error {
	entries, _ := checkpoint.List(dir) // claiming the folder reports any error
	for _, e := range entries {
		if e.Err == nil && e.Manifest.Parent != nil {
			files, err := e.OpenParent(ctx)
			if err == nil {
				t.ParentChunks, t.Origin = files, e.Manifest.Parent
			}
			return err
		}
	}
	return nil
}

// openCachedBase opens the base that this peer has fetched in an earlier start of the run. Checkpoints don't hold it.
func (t *Task) openCachedBase(ctx context.Context, in *Inputs) error {
	if in.Fetch == nil {
		return ErrNoBase
	}
	base := checkpoint.OwnerOf(in.Resume).Parent
	if base == nil {
		return ErrNoBase
	}
	files, err := in.Fetch(ctx, base.Files)
	if dataserve.Unavailable(err) {
		return ErrNoBase
	} else if err == nil {
		t.ParentChunks, t.Origin = files, base
	}
	return err
}

// joinParent opens this peer's copy of the parent, or starts fetching it.
func (t *Task) joinParent(ctx context.Context, in *Inputs) error {
	parent := in.joined.Parent
	switch {
	case parent == nil && in.From != "":
		return setting.Invalid("from", errors.New("this run doesn't start from a model: "+setting.OmitFrom))
	case parent == nil:
		return nil
	case in.From != "" && parent.Files.Compare(parent.Served) == "":
		if err := t.openCopy(ctx, &parent.Parent, in); err != nil {
			return setting.Invalid("from", err)
		}
	}
	if t.ParentChunks == nil {
		if in.Fetch == nil || parent.Served.Kind != data.ModelKind {
			return errors.New("the model that the run starts from can't be fetched")
		}
		files, err := in.Fetch(ctx, parent.Served)
		if err != nil {
			return err
		}
		t.ParentChunks = files
	}
	t.Origin = &parent.Parent
	return nil
}

// openCopy opens a joining peer's own copy of the parent. If the run trains an adapter further, the base alone will do.
func (t *Task) openCopy(ctx context.Context, parent *data.Parent, in *Inputs) error {
	given := in.From
	if err := in.find(ctx, parent); err != nil {
		return err
	}
	if err := t.openLocalParent(ctx, in.From, in.Adapter, in); err != nil {
		return err
	}
	switch differs := parent.Compare(t.Origin); {
	case differs == "":
	case parent.HasAdapter() && slices.Equal(parent.Weights(), t.Origin.Weights()):
		t.localBase, t.ParentChunks = t.ParentChunks.(*data.Local), nil
	default:
		return fmt.Errorf("%s is not the model that the run starts from: %s: %s to fetch it",
			given, differs, setting.OmitFrom)
	}
	return nil
}

// checkWeights checks the parent's weights, so that damage is reported before the run starts.
func (t *Task) checkWeights() error {
	if t.Run.Model.From == "" {
		return nil
	}
	w, err := t.weightsIn(t.Parent)
	if err != nil {
		return fmt.Errorf("%s: %w", t.Run.Model.From, err)
	}
	t.newClassifier = w.NewClassifier
	if w.Close(); t.Run.LoRA.From != "" {
		if err := t.checkAdapter(); err != nil {
			return fmt.Errorf("%s: %w", t.Run.LoRA.From, err)
		}
	}
	return nil
}

// ParentSummary returns a line for the user that names the parent. The task must have a parent.
func (t *Task) ParentSummary() string {
	line := fmt.Sprintf("starting from %.100s (hash %.12s): %s", t.Origin.Name, t.Origin.Hash(), ModelInWords(t.Run))
	if name, _, _ := strings.Cut(t.Origin.Adapter, "@"); name != "" {
		line += fmt.Sprintf(", going on with the adapter %.100s", name)
	}
	if t.newClassifier {
		line += fmt.Sprintf(", with a new classifier for %d classes", t.Run.Model.Classes)
	}
	return line
}
