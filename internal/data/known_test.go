package data

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"shoal/internal/cache"
)

// Neither a change that keeps a file's size and time, nor damage to the cache, gives a wrong hash.
func TestCachedHashes(t *testing.T) {
	defer func(n int64) { leastKnown = n }(leastKnown)
	leastKnown = 1
	dir, c, r := t.TempDir(), cache.At(t.TempDir()), rand.New(rand.NewPCG(5, 43))
	path, content, when := filepath.Join(dir, "model.safetensors"), make([]byte, 2*ChunkSize+7), time.Unix(1e9, 0)
	flip := func(path string, b []byte) {
		b[r.IntN(len(b))] ^= 1 << r.IntN(8)
		if err := errors.Join(os.WriteFile(path, b, 0o600), os.Chtimes(path, when, when)); err != nil {
			t.Fatal(err)
		}
	}
	open := func(c *cache.Cache) *Local {
		l, err := OpenCachedModel(t.Context(), dir, []string{"model.safetensors"}, c)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { l.Close() })
		return l
	}
	flip(path, content)
	open(c)
	for i := range 12 {
		entries, _ := filepath.Glob(filepath.Join(c.Folder(), "*", "hashes-*[^g]"))
		if len(entries) != 1 {
			t.Fatalf("the cache has %q", entries)
		}
		if i%2 == 0 {
			flip(path, content)
		} else if entry, err := os.ReadFile(entries[0]); err == nil {
			flip(entries[0], entry)
		}
		want := open(nil).Manifest().Leaves
		for again := range 2 {
			l := open(c)
			k := l.files[0].known
			if !slices.Equal(l.Manifest().Leaves, want) || again == 1 && !slices.Equal(k.before, k.content) {
				t.Fatalf("change %d, start %d: the hashes are wrong, or were not cached", i, again)
			}
		}
	}
	l := open(c)
	flip(path, append(content[:ChunkSize:ChunkSize], slices.Repeat([]byte{9}, ChunkSize+7)...))
	if _, err := l.Chunk(t.Context(), 1); !errors.Is(err, ErrChanged) {
		t.Errorf("reading a chunk that has changed since: %v", err)
	}
}
