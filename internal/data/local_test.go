package data

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"shoal/model"
)

// write creates a file with an old modification time.
func write(t testing.TB, path string, b []byte) {
	t.Helper()
	if err := os.WriteFile(path, b, 0o600); err != nil {
		t.Fatal(err)
	}
	age(t, path, time.Hour)
}

func age(t testing.TB, path string, by time.Duration) {
	t.Helper()
	then := time.Now().Add(-by)
	if err := os.Chtimes(path, then, then); err != nil {
		t.Fatal(err)
	}
}

func local(t testing.TB, kind, path string) *Local {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	l, err := NewLocal(t.Context(), kind, Part{Path: path, File: f})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := l.Close(); err != nil {
			t.Error(err)
		}
	})
	return l
}

// threeChunks returns a text data set of a little over two chunks, and its file's path.
func threeChunks(t testing.TB) (*Local, string) {
	path := filepath.Join(t.TempDir(), "text")
	write(t, path, pixels(2*ChunkSize+100))
	return local(t, "text", path), path
}

// poke writes b at offset in a file. If b is nil, it truncates the file at offset.
func poke(t *testing.T, path string, offset int64, b []byte) {
	t.Helper()
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	if b == nil {
		err = f.Truncate(offset)
	} else {
		_, err = f.WriteAt(b, offset)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestChangedFiles(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(t *testing.T, path string)
		want   [3]string // by chunk: part of the error
	}{
		{"untouched", func(*testing.T, string) {}, [3]string{}},
		{"touched", func(t *testing.T, path string) { age(t, path, 0) }, [3]string{}},
		{"one byte", func(t *testing.T, path string) { poke(t, path, ChunkSize+5, []byte("?")) },
			[3]string{1: "bytes 1048576 to 2097151: the file changed since the run began"}},
		{"the last byte", func(t *testing.T, path string) { poke(t, path, 2*ChunkSize+99, []byte("?")) },
			[3]string{2: "bytes 2097152 to 2097251: the file changed since the run began"}},
		{"longer", func(t *testing.T, path string) { poke(t, path, 2*ChunkSize+100, []byte("?")) },
			[3]string{"it had 2097252 bytes and has 2097253: the file", "it had", "it had"}},
		{"shorter", func(t *testing.T, path string) { poke(t, path, 9, nil) },
			[3]string{"it had 2097252 bytes and has 9: the file", "it had", "it had"}},
		{"another file of this name", func(t *testing.T, path string) {
			if runtime.GOOS == "windows" {
				t.Skip("an open file keeps its name")
			}
			if err := os.Rename(path, path+".old"); err != nil {
				t.Fatal(err)
			}
			write(t, path, []byte("another"))
		}, [3]string{}},
	} {
		t.Run(c.name, func(t *testing.T) {
			l, path := threeChunks(t)
			for range 2 { // the second time, hashes are known
				for i := range 3 {
					if _, err := l.Chunk(t.Context(), i); err != nil {
						t.Fatal(err)
					}
				}
			}
			c.change(t, path)
			for i, want := range c.want {
				b, err := l.Chunk(t.Context(), i)
				switch {
				case want == "" && (err != nil || !l.Manifest().Verify(i, b)):
					t.Errorf("chunk %d: %v", i, err)
				case want != "" &&
					(!errors.Is(err, ErrChanged) || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), path)):
					t.Errorf("chunk %d: error is %v, want one with %q and %s", i, err, want, path)
				}
			}
		})
	}
}

// A second change soon after the first may not alter a file's time, so chunks of a recently modified file are always
// verified.
func TestChangeWithinTheClocksGrain(t *testing.T) {
	path := filepath.Join(t.TempDir(), "text")
	if err := os.WriteFile(path, []byte("some text"), 0o600); err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	if err := os.Chtimes(path, now, now); err != nil {
		t.Fatal(err)
	}
	l := local(t, "text", path)
	if _, err := l.Chunk(t.Context(), 0); err != nil {
		t.Fatal(err)
	}
	poke(t, path, 3, []byte("?"))
	if err := os.Chtimes(path, now, now); err != nil {
		t.Fatal(err)
	}
	if _, err := l.Chunk(t.Context(), 0); !errors.Is(err, ErrChanged) {
		t.Errorf("error is %v, want %v", err, ErrChanged)
	}
}

// A file may be truncated after it is checked but before it is read, which removes its mapped pages.
func TestMappedPagesThatAreGone(t *testing.T) {
	l, path := threeChunks(t)
	b, err := l.Chunk(t.Context(), 1)
	if err != nil {
		t.Fatal(err)
	}
	if v, ok := l.files[0].view.(*inMemory); !ok || v.unmap == nil {
		t.Skip("files are not mapped here")
	}
	poke(t, path, 9, nil)
	if err := guarded(func() { copy(make([]byte, len(b)), b) }); !errors.Is(err, ErrChanged) {
		t.Errorf("error is %v, want %v", err, ErrChanged)
	}
	defer func() {
		if recover() == nil {
			t.Error("guarded hides other panics")
		}
	}()
	guarded(func() { panic("other") })
}

func TestSamplesOfAChangedFile(t *testing.T) {
	l, path := threeChunks(t)
	train, _, err := Open(t.Context(), l.Manifest(), l, Shape{Context: 64, Vocab: 256})
	if err != nil {
		t.Fatal(err)
	}
	var b model.Batch
	if err := train.Read([]int{0, 20000}, &b); err != nil {
		t.Fatal(err)
	}
	poke(t, path, 20000*64, []byte("?"))
	if err := train.Read([]int{0}, &b); err != nil {
		t.Errorf("a part that did not change: %v", err)
	}
	if err := train.Read([]int{20000}, &b); !errors.Is(err, ErrChanged) || !strings.Contains(err.Error(), path) {
		t.Errorf("error is %v, want %v and %s", err, ErrChanged, path)
	}
}

// Reading a file gives the same bytes as mapping it.
func TestOnDisk(t *testing.T) {
	l, path := threeChunks(t)
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	v := &onDisk{f: f}
	for range 2 {
		for i := range 3 {
			_, offset, n := l.Manifest().Place(i)
			b, err := v.chunk(offset, n)
			if err != nil || !l.Manifest().Verify(i, b) {
				t.Errorf("chunk %d: %v", i, err)
			}
		}
	}
	for i := range 3 * maxKept {
		if _, err := v.chunk(int64(i), 1); err != nil {
			t.Fatal(err)
		}
	}
	if len(v.kept) > maxKept {
		t.Errorf("%d chunks are kept, want at most %d", len(v.kept), maxKept)
	}
	poke(t, path, 0, []byte("?"))
	v.forget()
	if b, err := v.chunk(0, 1); err != nil || b[0] != '?' {
		t.Errorf("after a change it reads %q, %v", b, err)
	}
	if _, err := v.chunk(2*ChunkSize, 1000); err == nil {
		t.Error("bytes beyond the end were read")
	}
}

func TestChunkOfNothing(t *testing.T) {
	l, _ := threeChunks(t)
	for _, i := range []int{-1, 3} {
		if _, err := l.Chunk(t.Context(), i); err == nil {
			t.Errorf("chunk %d of 3 was given", i)
		}
	}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := l.Chunk(ctx, 0); !errors.Is(err, context.Canceled) {
		t.Errorf("cancelled: %v", err)
	}
}

func TestSamplesEndWithTheirContext(t *testing.T) {
	l, _ := threeChunks(t)
	ctx, cancel := context.WithCancel(t.Context())
	train, _, err := Open(ctx, l.Manifest(), l, Shape{Context: 64, Vocab: 256})
	if err != nil {
		t.Fatal(err)
	}
	cancel()
	if err := train.Read([]int{0}, new(model.Batch)); !errors.Is(err, context.Canceled) {
		t.Errorf("error is %v", err)
	}
}

func BenchmarkImages(b *testing.B) {
	m := newMemory(b, "mnist", idx([]int{6000, 28, 28}, pixels(6000*28*28)), idx([]int{6000}, classLabels(6000)))
	train, _, err := Open(b.Context(), &m.manifest, m, Shape{Image: 28, Classes: 10})
	if err != nil {
		b.Fatal(err)
	}
	var batch model.Batch
	b.SetBytes(64 * 28 * 28 * 4)
	for i := 0; b.Loop(); i++ {
		_, indices := Batch(1, train.Len(), 64, i)
		if err := train.Read(indices, &batch); err != nil {
			b.Fatal(err)
		}
	}
}

func BenchmarkText(b *testing.B) {
	l, _ := threeChunks(b)
	train, _, err := Open(b.Context(), l.Manifest(), l, Shape{Context: 128, Vocab: 256})
	if err != nil {
		b.Fatal(err)
	}
	var batch model.Batch
	b.SetBytes(64 * 128)
	for i := 0; b.Loop(); i++ {
		_, indices := Batch(1, train.Len(), 64, i)
		if err := train.Read(indices, &batch); err != nil {
			b.Fatal(err)
		}
	}
}
