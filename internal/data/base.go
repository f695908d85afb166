package data

// BaseKind is the Kind of a converted base (see internal/base). It has one file, whose name holds the format's version.
const BaseKind, BaseFile = "base", "image-1"

// HashChunk returns a chunk's entry in Manifest.Leaves.
func HashChunk(b []byte) Hash { return leaf(b) }

// BaseManifest describes a converted base of size bytes.
func BaseManifest(size int64, leaves []Hash) *Manifest {
	return &Manifest{Identity{Kind: BaseKind, Files: []File{{BaseFile, size, merkleRoot(leaves)}}}, leaves}
}
