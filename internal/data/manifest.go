package data

import (
	"context"
	"fmt"
)

// ChunkSize is the size of a chunk in bytes. Each file is split separately, and its last chunk may be shorter.
const ChunkSize = 1 << 20

// Limits on a manifest, which may come from another peer.
const (
	MaxFileSize = 1 << 44 // bytes: 16 TiB
	MaxChunks   = 1 << 24 // per data set
)

// A ChunkSource provides the chunks of a data set, from local files (Local) or from other peers.
type ChunkSource interface {
	// Chunk returns chunk i, numbered as in Manifest, after verifying its hash. The bytes are read-only and valid until
	// the source is closed. Chunk is safe for concurrent use.
	Chunk(ctx context.Context, i int) ([]byte, error)
}

// File describes one file of a data set as every peer sees it: decompressed, and named after its role.
type File struct {
	Name string `json:"name"`
	Size int64  `json:"size"` // bytes
	Root Hash   `json:"root"` // Merkle root over the file's chunks
}

// Identity identifies a data set by its contents. Peers with equal identities train on the same samples, wherever their
// files are and however they are compressed.
type Identity struct {
	Kind  string `json:"kind"` // data.source of the run file, or ModelKind
	Files []File `json:"files"`

	// Tokenized marks a text that is stored as 32-bit ids of the parent's tokenizer, instead of bytes.
	Tokenized bool `json:"tokenized,omitempty"`
	// Chat is set if the data set holds chats. It follows from the files and the parent, so it is not hashed.
	Chat *Chat `json:"chat,omitempty"`
	// Reading is the version of the rules by which the user's files were read. It isn't hashed, since the files show
	// any difference. Releases 1 and 2 lack it.
	Reading int `json:"reading,omitempty"`
}

// Reading is the current version of the rules for reading a user's files.
const Reading = 1

// String returns the identity's canonical text, which is part of the run id.
func (id Identity) String() string { return fmt.Sprintf("%s %s", id.Kind, id.root()) }

// root returns the Merkle root over the files.
func (id Identity) root() Hash {
	var leaves []Hash
	for _, f := range id.Files {
		leaves = append(leaves, leaf(fmt.Appendf(nil, "%s %d %s", f.Name, f.Size, f.Root)))
	}
	return merkleRoot(leaves)
}

// Compare describes the first difference between other and id for the user, or returns "" if they are equal.
func (id Identity) Compare(other Identity) string {
	if id.Kind != other.Kind || len(id.Files) != len(other.Files) {
		return fmt.Sprintf("it is %.40s in %d files, not %.40s in %d", other.Kind, len(other.Files), id.Kind, len(id.Files))
	}
	for i, f := range id.Files {
		switch o := other.Files[i]; {
		case f.Size != o.Size:
			return fmt.Sprintf("%.40s has %d bytes, not %d", f.Name, o.Size, f.Size)
		case f != o:
			return fmt.Sprintf("%.40s has different contents: its root is %.16s..., not %.16s...", f.Name, o.Root, f.Root)
		}
	}
	return ""
}

// Manifest is a data set's identity plus the hash of each chunk. Chunks are numbered from 0 across all files, in order.
// An empty file has no chunks.
type Manifest struct {
	Identity
	Leaves []Hash `json:"leaves"`
}

// Chunks returns the number of chunks, or an error if the identity is invalid or too large. Call it before using an
// identity from another peer.
func (id Identity) Chunks() (int, error) {
	if err := id.checkNames(); err != nil {
		return 0, err
	}
	total := 0
	for _, f := range id.Files {
		if f.Size < 0 || f.Size > MaxFileSize {
			return 0, fmt.Errorf("data: %s has %d bytes: at most %d are allowed", f.Name, f.Size, int64(MaxFileSize))
		}
		total += chunks(f.Size)
	}
	if total > MaxChunks {
		return 0, fmt.Errorf("data: %d chunks, at most %d are allowed", total, MaxChunks)
	}
	return total, nil
}

// checkNames checks that the files are those of the identity's kind.
func (id Identity) checkNames() error {
	if id.Kind == ModelKind {
		return id.checkModelNames()
	}
	names, required := roles(id.Kind)
	if names == nil {
		return fmt.Errorf("data: unknown kind %.40q", id.Kind)
	}
	for i, f := range id.Files {
		if i >= len(names) || f.Name != names[i] {
			return fmt.Errorf("data: %s has no file %.40q at index %d", id.Kind, f.Name, i)
		}
	}
	if n := len(id.Files); n != required && n != len(names) {
		return fmt.Errorf("data: %s has %d files, not %d", id.Kind, required, n)
	}
	return nil
}

// Validate checks that the identity is valid and that the hashes match it. Call it before using a manifest from another
// peer.
func (m *Manifest) Validate() error {
	total, err := m.Chunks()
	if err != nil {
		return err
	}
	if total != len(m.Leaves) {
		return fmt.Errorf("data: %d hashes for %d chunks", len(m.Leaves), total)
	}
	leaves := m.Leaves
	for _, f := range m.Files {
		n := chunks(f.Size)
		if merkleRoot(leaves[:n]) != f.Root {
			return fmt.Errorf("data: the hashes of %s don't match its root", f.Name)
		}
		leaves = leaves[n:]
	}
	return nil
}

// Verify reports whether b is chunk i.
func (m *Manifest) Verify(i int, b []byte) bool {
	return i >= 0 && i < len(m.Leaves) && len(b) <= ChunkSize && leaf(b) == m.Leaves[i]
}

// Place locates chunk i, which must exist: it is n bytes at offset in file.
func (m *Manifest) Place(i int) (file int, offset int64, n int) {
	for ; file < len(m.Files)-1 && i >= chunks(m.Files[file].Size); file++ {
		i -= chunks(m.Files[file].Size)
	}
	offset = int64(i) * ChunkSize
	return file, offset, int(min(ChunkSize, m.Files[file].Size-offset))
}

// Common reports whether every peer needs chunk i: it has a file's header, or belongs to a model's small files.
func (m *Manifest) Common(i int) bool {
	file, offset, _ := m.Place(i)
	return offset == 0 || m.Kind == ModelKind && !m.Files[file].Weights()
}

// chunkAt returns the index of the chunk that holds the byte at offset in a file.
func (m *Manifest) chunkAt(file int, offset int64) int {
	i := int(offset / ChunkSize)
	for _, f := range m.Files[:file] {
		i += chunks(f.Size)
	}
	return i
}

// chunks returns the number of chunks in a file of size bytes.
func chunks(size int64) int { return int((size + ChunkSize - 1) / ChunkSize) }

// roles returns the file names of a data set of this kind, or nil if the kind is unknown. The files in names[:required]
// must exist; the rest are optional held-out files.
func roles(kind string) (names []string, required int) {
	switch kind {
	case "mnist":
		return []string{"train-images-idx3-ubyte", "train-labels-idx1-ubyte",
			"t10k-images-idx3-ubyte", "t10k-labels-idx1-ubyte"}, 2
	case "images":
		return []string{"train-images", "train-labels", "classes", "held-out-images", "held-out-labels"}, 3
	case "text":
		return []string{"text"}, 1
	case BaseKind:
		return []string{BaseFile}, 1
	case "texts", "jsonl":
		return []string{"text", "held-out"}, 1
	case "chat":
		return []string{"chats", "lengths", "held-out-chats", "held-out-lengths"}, 2
	case "tokens":
		return []string{"tokens", "held-out"}, 1
	}
	return nil, 0
}
