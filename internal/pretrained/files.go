package pretrained

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"regexp"
	"slices"

	"shoal/internal/jsonobj"
	"shoal/internal/setting"
)

// The files of a model folder.
const (
	WeightsFile         = "model.safetensors"
	IndexFile           = "model.safetensors.index.json"
	ConfigFile          = "config.json"
	GenerationFile      = "generation_config.json"
	PreprocessorFile    = "preprocessor_config.json"
	TokenizerFile       = "tokenizer.json"
	TokenizerConfigFile = "tokenizer_config.json"
	SpecialTokensFile   = "special_tokens_map.json"
	TemplateFile        = "chat_template.jinja"
)

// CompanionFiles lists the files that belong to a model besides its weights. ConfigFile is the first.
var CompanionFiles = []string{ConfigFile, GenerationFile, PreprocessorFile, TokenizerFile, TokenizerConfigFile,
	SpecialTokensFile, TemplateFile, "chat_template.json", "added_tokens.json", "vocab.json", "merges.txt",
	"tokenizer.model"}

// maxCompanion limits the size of a file that is read into memory.
const maxCompanion = 128 << 20

var (
	commitHash  = regexp.MustCompile(`^[0-9a-f]{40}$`)
	archiveName = regexp.MustCompile(`(?i)\.(zip|tar|tar\.gz|tgz|7z)$`)
	shardName   = regexp.MustCompile(`^\w[\w.-]*\.safetensors$`)
)

// Dir returns the files of a local folder.
func Dir(dir string) (fs.FS, error) {
	info, err := os.Stat(dir)
	switch {
	case err == nil && info.IsDir():
		return os.DirFS(dir), nil
	case err == nil && archiveName.MatchString(dir):
		return nil, fmt.Errorf("%s is an archive: unpack it, and give the folder that comes out", dir)
	case err == nil:
		return nil, fmt.Errorf("%s is a file: give the folder that it is in", dir)
	case !errors.Is(err, fs.ErrNotExist):
		return nil, err
	}
	return nil, fmt.Errorf("there is no folder %s: give a model's folder; a name on Hugging Face is OWNER/NAME", dir)
}

// IsCommit reports whether a revision on Hugging Face is a commit's hash, rather than a branch or a tag.
func IsCommit(revision string) bool { return commitHash.MatchString(revision) }

// Files returns the sorted names of the files that make up the model.
func Files(fsys fs.FS) ([]string, error) {
	names, err := CompanionNames(fsys)
	if err != nil {
		return nil, err
	}
	weights, err := weightFiles(fsys)
	if err != nil {
		return nil, err
	}
	if !has(fsys, WeightsFile) {
		names = append(names, IndexFile)
	}
	return slices.Sorted(slices.Values(append(names, weights...))), nil
}

// Companions returns the contents of the model's files, except for the weights.
func Companions(fsys fs.FS) (map[string][]byte, error) {
	names, err := CompanionNames(fsys)
	if err != nil {
		return nil, err
	}
	files := map[string][]byte{}
	for _, name := range names {
		if files[name], err = readFile(fsys, name); err != nil {
			return nil, err
		}
	}
	return files, nil
}

// CompanionNames returns the sorted names of the model's files, except for the weights. It leaves out the tokenizer of
// a byte-level model, which is only there for other programs.
func CompanionNames(fsys fs.FS) ([]string, error) {
	config, err := readConfig(fsys)
	if err != nil {
		return nil, err
	}
	if jsonobj.Get(config, "shoal_byte_tokens", false) {
		return []string{ConfigFile}, nil
	}
	names := slices.Sorted(slices.Values(CompanionFiles))
	return slices.DeleteFunc(names, func(name string) bool { return !has(fsys, name) }), nil
}

// weightFiles returns the names of the safetensors files. As in transformers, a single file wins over an index.
func weightFiles(fsys fs.FS) ([]string, error) {
	if has(fsys, WeightsFile) {
		return []string{WeightsFile}, nil
	}
	if !has(fsys, IndexFile) {
		return nil, missing(fsys, WeightsFile)
	}
	names, err := Shards(fsys)
	if err != nil {
		return nil, err
	}
	absent := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return has(fsys, name) })
	switch len(absent) {
	case 0:
		return names, nil
	case len(names):
		return nil, fmt.Errorf("%w: download the files that %s lists", ErrNoWeights, IndexFile)
	}
	return nil, fmt.Errorf("%s: it lists %s, which is missing: download that too", IndexFile, absent[0])
}

// Shards returns the names of the files that IndexFile lists.
func Shards(fsys fs.FS) ([]string, error) {
	index, err := readObject(fsys, IndexFile)
	if err != nil {
		return nil, err
	}
	names := slices.Compact(slices.Sorted(maps.Values(jsonobj.Get(index, "weight_map", map[string]string{}))))
	if len(names) == 0 {
		index.Fail("weight_map names no files: download it again")
	}
	for _, name := range names {
		if !shardName.MatchString(name) {
			index.Fail("%.80q is not the name of a safetensors file in this folder", name)
		}
	}
	return names, index.Err
}

// has counts a broken link or an unreadable file as present, so that reading it reports the cause.
func has(fsys fs.FS, name string) bool {
	_, err := fs.Lstat(fsys, name)
	return !errors.Is(err, fs.ErrNotExist)
}

// missing returns the error for a required file, with advice based on what the folder holds instead.
func missing(fsys fs.FS, name string) error {
	for _, c := range []struct{ file, pattern, advice string }{
		{name, AdapterConfigFile, "this is an adapter, so first " + setting.Merge},
		{name, "*.gguf", "GGUF is not supported, so download the original model"},
		{ConfigFile, "snapshots/*/" + ConfigFile, "give one of the folders in snapshots"},
		{WeightsFile, "model-*.safetensors", "download " + IndexFile + " too, which lists its parts"},
		{WeightsFile, "pytorch_model*.bin",
			"PyTorch's .bin files are not supported, so load the model in transformers and call save_pretrained"},
	} {
		if found, _ := fs.Glob(fsys, c.pattern); c.file == name && len(found) > 0 {
			return missingFile{name, c.advice}
		}
	}
	if name == WeightsFile {
		return fmt.Errorf("%w: download %s, or its parts and their index", ErrNoWeights, name)
	}
	return missingFile{name, "a model's folder holds " + ConfigFile + " and " + WeightsFile}
}

// ErrNoWeights means that a folder has no weights at all. That is enough to prepare and plan a run.
var ErrNoWeights error = noWeights{}

type noWeights struct{}

func (noWeights) Error() string { return "the weights are missing" }
func (noWeights) Unwrap() error { return fs.ErrNotExist }

type missingFile struct{ name, advice string }

func (m missingFile) Error() string { return m.name + " is missing: " + m.advice }
func (m missingFile) Unwrap() error { return fs.ErrNotExist }

// A file is open for random access.
type file interface {
	fs.File
	io.ReaderAt
}

// open opens a regular file and returns its size. It refuses Git LFS pointer files, which take the place of the real
// files in a repository that was cloned without LFS.
func open(fsys fs.FS, name string) (file, int64, error) {
	info, err := fs.Stat(fsys, name)
	switch {
	case errors.Is(err, fs.ErrNotExist) && has(fsys, name):
		return nil, 0, fmt.Errorf("%s is a link to a file that doesn't exist: download it again", name)
	case err != nil:
		return nil, 0, err
	case !info.Mode().IsRegular():
		return nil, 0, fmt.Errorf("%s is not a regular file", name)
	}
	opened, err := fsys.Open(name)
	if err != nil {
		return nil, 0, err
	}
	f, ok := opened.(file)
	if !ok {
		opened.Close()
		return nil, 0, fmt.Errorf("%s doesn't support random access", name)
	}
	if isLFSPointer(f) {
		f.Close()
		return nil, 0, fmt.Errorf("%s is only a Git LFS pointer: run `git lfs pull` in its folder", name)
	}
	return f, info.Size(), nil
}

func isLFSPointer(f io.ReaderAt) bool {
	start := make([]byte, 32)
	n, _ := f.ReadAt(start, 0) // the next read reports any error
	return bytes.HasPrefix(start[:n], []byte("version ")) && bytes.Contains(start[:n], []byte("git-lfs"))
}

func readFile(fsys fs.FS, name string) ([]byte, error) {
	f, size, err := open(fsys, name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if size > maxCompanion {
		return nil, fmt.Errorf("%s has %d bytes: at most %d are allowed", name, size, maxCompanion)
	}
	content := make([]byte, size)
	if _, err := io.ReadFull(io.NewSectionReader(f, 0, size), content); err != nil {
		return nil, fmt.Errorf("read %s: %w", name, err)
	}
	return content, nil
}

func readObject(fsys fs.FS, name string) (*jsonobj.Object, error) {
	content, err := readFile(fsys, name)
	if err != nil {
		return nil, err
	}
	return jsonobj.Parse(name, content)
}

func readConfig(fsys fs.FS) (*jsonobj.Object, error) {
	if !has(fsys, ConfigFile) {
		return nil, missing(fsys, ConfigFile)
	}
	return readObject(fsys, ConfigFile)
}
