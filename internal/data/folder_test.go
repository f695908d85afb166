package data

import (
	"bytes"
	"errors"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestFolder(t *testing.T) {
	dir, weights := t.TempDir(), make([]byte, ChunkSize+100)
	rand.NewChaCha8([32]byte{}).Read(weights)
	files := map[string][]byte{"a": []byte("{}"), "b": nil, "c": weights}
	for name, content := range files {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	l, err := OpenModel(t.Context(), dir, []string{"a", "b", "c"})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	folder := Folder(t.Context(), l.Manifest(), l)
	for name, want := range files {
		if got, err := fs.ReadFile(folder, name); err != nil || !bytes.Equal(got, want) {
			t.Errorf("%s: %d bytes, %v", name, len(got), err)
		}
	}
	if _, err := folder.Open("d"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a missing file: %v", err)
	}
	if got := l.Manifest().ChunksOf("c", ChunkSize-1, 2); !slices.Equal(got, []int{1, 2}) {
		t.Errorf("two bytes on a boundary are in the chunks %v", got)
	}
}

func TestModelFilesHavePlainNames(t *testing.T) {
	for name, ok := range map[string]bool{"config.json": true, "": false, ".": false, "..": false, "a/b": false,
		`a\b`: false, "c:a": false, "z": false} {
		if _, err := (Identity{Kind: ModelKind, Files: []File{{Name: name}, {Name: "z"}}}).Chunks(); (err == nil) != ok {
			t.Errorf("%q: %v", name, err)
		}
	}
}
