package modeldir

import (
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"shoal/internal/durable"
	"shoal/internal/pretrained"
)

// vocabularies are the files that programs ignore if there is a tokenizer.json.
var vocabularies = []string{"vocab.json", "merges.txt", "tokenizer.model"}

// backUp renames the files in dir that Shoal didn't write, if the new model would overwrite them or be misread because
// of them. A model that has no tokenizer keeps the one that the user put there. old is dir's config.json.
func (w *Writer) backUp(dir string, old Config) error {
	files := w.companions.files
	for _, name := range slices.Concat(weightFiles, folderFiles) {
		path := filepath.Join(dir, name)
		if info, err := os.Lstat(path); err != nil || info.IsDir() || old.owns(name) {
			continue
		}
		switch {
		case files[name] != nil && durable.Has(path, files[name]), files[name] == nil && name == modelfileName:
		case files[name] != nil, slices.Contains(weightFiles, name), name == pretrained.AdapterConfigFile, old.foreign(),
			files[pretrained.TokenizerFile] != nil && !slices.Contains(vocabularies, name):
			if err := durable.BackUp(path, "Shoal didn't write it, and it conflicts with the model", w.notice); err != nil {
				return err
			}
		case !slices.Contains(vocabularies, name):
			w.notice(path + " was already there and now counts as part of the model: move it if it isn't")
		}
	}
	return nil
}

// isThere reports whether old, the model in dir, is the one that w has written, and nobody has edited its files.
func (w *Writer) isThere(dir string, old Config) bool {
	c := w.companions
	files, config := maps.Clone(c.files), maps.Clone(c.config)
	config["shoal_run_id"] = old.RunID // each start of a run has its own
	files[c.layout.config] = config.encode()
	for name, content := range files {
		if !durable.Has(filepath.Join(dir, name), content) {
			return false
		}
	}
	return w.file.Equals(filepath.Join(dir, c.layout.weights))
}

// keepEarlier moves old, a model that Shoal has written to dir, into a folder of its own, where it still works.
func (w *Writer) keepEarlier(dir string, old Config) error {
	kept, err := backupFolder(dir)
	if err != nil {
		return err
	}
	defer durable.RemoveEmpty(kept)
	// The weights go first, since on Windows another program may hold them in place.
	for _, name := range slices.Backward(slices.Concat(folderFiles, weightFiles)) {
		if !old.owns(name) {
			continue
		}
		err := carry(filepath.Join(dir, name), filepath.Join(kept, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	w.notice(fmt.Sprintf("%s had another model, which is now in %s", dir, kept))
	return nil
}

// carry moves a file. A link is the user's and might not work from elsewhere, so it stays, and a new one is made.
func carry(from, to string) error {
	if _, err := os.Readlink(from); err != nil {
		return durable.Rename(from, to)
	}
	target, err := filepath.EvalSymlinks(from)
	if err == nil {
		target, err = filepath.Abs(target)
	}
	if err != nil {
		return err
	}
	return os.Symlink(target, to)
}

// HasModel reports whether dir holds a model or an adapter.
func HasModel(dir string) bool { return previous(dir).ModelType != "" }

// backupFolder creates DIR.bak. It stays inside dir if that is the working folder, or if nothing can be renamed out of
// it, as with a mount point.
func backupFolder(dir string) (string, error) {
	inside, err := durable.NewFolder(filepath.Join(dir, "earlier"))
	if dir = filepath.Clean(dir); err != nil || SameFolder(dir, ".") || filepath.Base(dir) == ".." {
		return inside, err
	}
	if beside := durable.FreeName(dir + ".bak"); os.Rename(inside, beside) == nil {
		return beside, nil
	}
	return inside, nil
}

func (w *Writer) notice(text string) {
	if w.OnNotice != nil {
		w.OnNotice(text)
	}
}

// owns reports whether Shoal wrote the named file of c's folder.
func (c Config) owns(name string) bool {
	return c.RunFile != "" &&
		(name == c.layout.config || name == c.layout.weights || slices.Contains(c.Files, name))
}

// foreign reports whether c describes a model that Shoal didn't write.
func (c Config) foreign() bool { return c.ModelType != "" && c.RunFile == "" }
