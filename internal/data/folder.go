package data

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"shoal/internal/cache"
)

// ModelKind is the Kind of the files of a model folder. They are hashed and shared like a data set, but keep their
// names.
const ModelKind = "model"

// Limits on a model folder's identity, which may come from another peer.
const (
	maxModelFiles = 1024
	maxFileName   = 255
)

// keptOfModel is the number of chunks of a model's file that stay in memory after a read.
const keptOfModel = 2

// Parent identifies the model that a run starts from.
type Parent struct {
	Name  string   `json:"name"` // for people; not part of the hash
	Files Identity `json:"files"`

	// These are not part of the hash either.
	Revision string `json:"revision,omitempty"` // its commit, if Name is a name on Hugging Face
	Adapter  string `json:"adapter,omitempty"`  // the name of the adapter in Files, if any, with "@" and such a commit
}

// AdapterFile has an adapter's tensors. It is among a parent's files if the run trains that adapter further.
const AdapterFile = "adapter_model.safetensors"

// HasAdapter reports whether p has an AdapterFile.
func (p *Parent) HasAdapter() bool { return p.Files.index(AdapterFile) >= 0 }

// Weights returns the files that have the model's own weights.
func (p *Parent) Weights() []File {
	return slices.DeleteFunc(slices.Clone(p.Files.Files), func(f File) bool {
		return !f.Weights() || f.Name == AdapterFile
	})
}

// Hash returns the Merkle root over the parent's files.
func (p *Parent) Hash() string { return p.Files.root().String() }

// Compare describes the first difference between other's files and p's for the user, or returns "" if there is none.
func (p *Parent) Compare(other *Parent) string {
	for _, f := range slices.Concat(p.Files.Files, other.Files.Files) {
		switch {
		case other.Files.index(f.Name) < 0:
			return fmt.Sprintf("it lacks %.100s", f.Name)
		case p.Files.index(f.Name) < 0:
			return fmt.Sprintf("it has an extra %.100s", f.Name)
		}
	}
	return p.Files.Compare(other.Files)
}

// Weights reports whether f is a file of tensors or an index of such files. A model's other files are small.
func (f File) Weights() bool { return strings.Contains(f.Name, ".safetensors") }

// checkModelNames accepts only sorted names without a path.
func (id Identity) checkModelNames() error {
	if len(id.Files) > maxModelFiles {
		return fmt.Errorf("the model has %d files, at most %d are allowed", len(id.Files), maxModelFiles)
	}
	for i, f := range id.Files {
		plain := fs.ValidPath(f.Name) && f.Name != "." && !strings.ContainsAny(f.Name, `/\:`)
		if !plain || len(f.Name) > maxFileName || i > 0 && f.Name <= id.Files[i-1].Name {
			return fmt.Errorf("the model can't have a file %.100q at index %d", f.Name, i)
		}
	}
	return nil
}

// OpenModel hashes the named files of a model folder. The names must be sorted. The files are not mapped: they are
// large and read only once, and mapped pages would count as the process's memory for the whole run.
func OpenModel(ctx context.Context, dir string, names []string) (*Local, error) {
	return OpenCachedModel(ctx, dir, names, nil)
}

// OpenCachedModel is OpenModel with a cache for the hashes, which may be nil.
func OpenCachedModel(ctx context.Context, dir string, names []string, c *cache.Cache) (*Local, error) {
	return OpenModelIn(ctx, func(string) string { return dir }, names, c)
}

// OpenModelIn is OpenCachedModel for files in several folders. dirOf returns the folder of each.
func OpenModelIn(ctx context.Context, dirOf func(name string) string, names []string,
	c *cache.Cache) (_ *Local, err error) {
	l := &Local{manifest: Manifest{Identity: Identity{Kind: ModelKind}}}
	defer func() {
		if err != nil {
			l.Close()
		}
	}()
	for _, name := range names {
		file, err := os.Open(filepath.Join(dirOf(name), name))
		if err != nil {
			return nil, err
		}
		f := &localFile{Part: Part{Path: file.Name(), File: file}, view: &onDisk{f: file, limit: keptOfModel}}
		l.files = append(l.files, f)
		st, err := file.Stat()
		if err != nil {
			return nil, err
		}
		f.size, f.time = st.Size(), st.ModTime()
		f.known = knownOf(c, f)
		if err := l.add(ctx, name, f); err != nil {
			return nil, fmt.Errorf("%s: %w", f.Path, err)
		}
		f.known.save(ctx)
	}
	l.verified = make([]bool, len(l.manifest.Leaves))
	return l, l.manifest.checkModelNames()
}

// index returns the position of the named file, or -1.
func (id Identity) index(name string) int {
	return slices.IndexFunc(id.Files, func(f File) bool { return f.Name == name })
}

// ChunksOf returns the chunks that hold n bytes at offset in the named file. The range must lie within the file.
func (m *Manifest) ChunksOf(name string, offset, n int64) []int {
	return m.span(nil, m.index(name), offset, n)
}

// Folder presents a manifest's files as a file system that reads from src until ctx ends. Its files implement
// io.ReaderAt. They can be opened by name, but not listed.
func Folder(ctx context.Context, m *Manifest, src ChunkSource) fs.FS {
	return &store{ctx: ctx, manifest: m, src: src}
}

// Open implements fs.FS.
func (s *store) Open(name string) (fs.File, error) {
	i := s.manifest.index(name)
	if i < 0 {
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
	}
	return storedFile{io.NewSectionReader(fileReader{s, i}, 0, s.manifest.Files[i].Size), name}, nil
}

// fileReader reads ranges that lie inside one file of a store.
type fileReader struct {
	store *store
	file  int
}

func (r fileReader) ReadAt(p []byte, offset int64) (int, error) {
	if err := r.store.read(r.file, offset, p); err != nil {
		return 0, err
	}
	return len(p), nil
}

// storedFile is both an fs.File and its fs.FileInfo.
type storedFile struct {
	*io.SectionReader
	name string
}

func (f storedFile) Stat() (fs.FileInfo, error) { return f, nil }
func (f storedFile) Close() error               { return nil }
func (f storedFile) Name() string               { return f.name }
func (f storedFile) Mode() fs.FileMode          { return 0o444 }
func (f storedFile) ModTime() time.Time         { return time.Time{} }
func (f storedFile) IsDir() bool                { return false }
func (f storedFile) Sys() any                   { return nil }
