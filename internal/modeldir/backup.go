package modeldir

import (
	"bytes"
	"fmt"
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
		if info, err := os.Stat(path); err != nil || !info.Mode().IsRegular() || old.owns(name) {
			continue
		}
		switch {
		case files[name] != nil && hasContent(path, files[name]), files[name] == nil && name == modelfileName:
		case files[name] != nil, slices.Contains(weightFiles, name), name == pretrained.AdapterConfigFile, old.foreign(),
			files[pretrained.TokenizerFile] != nil && !slices.Contains(vocabularies, name):
			backup := backupPath(path)
			if err := durable.Rename(path, backup); err != nil {
				return err
			}
			w.notice(fmt.Sprintf("renamed %s to %s: Shoal didn't write it, and it conflicts with the model",
				path, filepath.Base(backup)))
		case !slices.Contains(vocabularies, name):
			w.notice(path + " was already there and now counts as part of the model: move it if it isn't")
		}
	}
	return nil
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

func hasContent(path string, want []byte) bool {
	got, err := os.ReadFile(path)
	return err == nil && bytes.Equal(got, want)
}

// backupPath returns the first unused one of path.bak, path.bak-2 and so on.
func backupPath(path string) string {
	backup := path + ".bak"
	for n := 2; ; n++ {
		if _, err := os.Lstat(backup); err != nil {
			return backup
		}
		backup = fmt.Sprintf("%s.bak-%d", path, n)
	}
}
