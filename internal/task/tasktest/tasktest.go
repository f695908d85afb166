// Package tasktest provides small runs and data sets for tests.
package tasktest

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"testing"

	"shoal/runfile"
)

// Small returns a run that takes about a second: width 16, depth 3, 30 steps.
func Small() *runfile.Run {
	r := runfile.Default()
	r.Model.Dim, r.Model.Depth, r.Model.Heads = 16, 3, 2
	r.Train.Steps, r.Train.Batch, r.Train.Microbatch, r.Train.Warmup = 30, 16, 4, 3
	r.Data.Samples, r.Data.Eval = 100, 50 // an epoch of 7 steps, the last one short
	return &r
}

// OnFiles returns the small run, adapted to files of the given data.source.
func OnFiles(source string) *runfile.Run {
	r := Small()
	r.SetSource(source)
	r.Train.Steps, r.Data.Eval = 6, 20
	if source == "mnist" {
		r.Model.Image, r.Model.Patch = 4, 2
		return r
	}
	r.Model = runfile.Model{Type: "gpt", Vocab: 256, Context: 16, Dim: 16, Depth: 2, Heads: 2}
	return r
}

// WriteFiles writes a tiny data set of the given source, and returns its value for Config.Files.
func WriteFiles(t testing.TB, source string) string {
	t.Helper()
	dir := t.TempDir()
	put := func(name string, b []byte) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), b, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	text := Text(t)
	switch source {
	case "mnist":
		for name, n := range map[string]int{"train": 100, "t10k": 20} {
			images, labels := []byte{0, 0, 8, 3, 0, 0, 0, byte(n), 0, 0, 0, 4, 0, 0, 0, 4}, []byte{0, 0, 8, 1, 0, 0, 0, byte(n)}
			for i := range n {
				images, labels = append(images, text[16*i:16*i+16]...), append(labels, byte(i%10))
			}
			put(name+"-images-idx3-ubyte", images)
			put(name+"-labels-idx1-ubyte", labels)
		}
		return "mnist:" + dir
	case "tokens":
		var b []byte
		for _, c := range text[:2000] {
			b = binary.LittleEndian.AppendUint16(b, uint16(c))
		}
		put("file", b)
	default:
		put("file", text[:2000])
	}
	return source + ":" + filepath.Join(dir, "file")
}

// Text returns examples/harbour.txt.
func Text(t testing.TB) []byte {
	t.Helper()
	text, err := os.ReadFile(Path(t, "examples/harbour.txt"))
	must(t, err)
	return text
}

// Path returns the absolute path of a file in the repository, from any package's folder.
func Path(t testing.TB, name string) string {
	t.Helper()
	dir, err := os.Getwd()
	must(t, err)
	for ; ; dir = filepath.Dir(dir) {
		_, err := os.Stat(filepath.Join(dir, name))
		if err == nil {
			return filepath.Join(dir, name)
		}
		if dir == filepath.Dir(dir) {
			t.Fatal(err)
		}
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
