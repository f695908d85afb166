//go:build unix || windows

package cache

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func small(t *testing.T) *Cache {
	return &Cache{folder: filepath.Join(t.TempDir(), "cache"), limit: 3000}
}

func key(id string) Key { return Key{"test", id} }

func content(id string) []byte { return bytes.Repeat([]byte(id), 1000) }

// put returns the open entry id, and whether it had to be made.
func put(t *testing.T, c *Cache, id string) (e *Entry, made bool) {
	e = c.Create(t.Context(), key(id), "the entry "+id, int64(len(content(id))), nil)
	t.Cleanup(e.Close)
	if made = e != nil && e.Draft; made {
		if _, err := e.File.WriteAt(content(id), 0); err != nil {
			t.Error(err)
		}
		e.Commit()
	}
	return e, made
}

func has(c *Cache, id string) bool {
	e := c.Open(key(id))
	if e == nil {
		return false
	}
	defer e.Close()
	b, _ := io.ReadAll(e.File)
	return bytes.Equal(b, content(id))
}

func TestAt(t *testing.T) {
	for _, name := range []string{"HOME", "XDG_CACHE_HOME", "LocalAppData"} {
		t.Setenv(name, t.TempDir())
	}
	user, _ := os.UserCacheDir()
	for setting, want := range map[string]string{"": filepath.Join(user, "shoal", "chunks"), None: "", "own": "own"} {
		if got := At(setting).Folder(); got != want {
			t.Errorf("cache %q is in %q, want %q", setting, got, want)
		}
	}
}

func TestOnlyCommittedEntriesAreSeen(t *testing.T) {
	c := small(t)
	draft := c.Create(t.Context(), key("a"), "a", 1000, nil)
	if info, err := draft.File.Stat(); err != nil || info.Size() != 1000 || !draft.Draft || c.Open(key("a")) != nil {
		t.Fatalf("a draft: %v, %v", info, err)
	}
	draft.Close()
	if files, _ := os.ReadDir(filepath.Join(c.folder, derived)); len(files) > 0 {
		t.Errorf("an abandoned draft has left %v", files)
	}
	dead := c.Create(t.Context(), key("b"), "b", 1000, nil)
	dead.File.Close() // as when its process is killed
	dead.tag.Close()
	if c.Open(key("b")) != nil {
		t.Error("a dead process's draft was opened")
	}
	if _, made := put(t, c, "a"); !made || !has(c, "a") || len(c.items()) != 1 {
		t.Errorf("made: %v; the cache has %v", made, c.items())
	}
	if _, made := put(t, c, "a"); made {
		t.Error("it was made twice")
	}
}

func TestDamagedEntriesAreMadeAgain(t *testing.T) {
	for name, damage := range map[string]func(c *Cache, path string){
		"cut":     func(_ *Cache, path string) { os.Truncate(path, 999) },
		"gone":    func(_ *Cache, path string) { os.Remove(path) },
		"cut tag": func(_ *Cache, path string) { os.Truncate(path+tagSuffix, 9) },
		"no tag":  func(_ *Cache, path string) { os.Remove(path + tagSuffix) },
		"removed": func(c *Cache, _ string) { c.Open(key("a")).Remove() },
	} {
		c := small(t)
		e, _ := put(t, c, "a")
		e.Close()
		if damage(c, e.path); c.Open(key("a")) != nil {
			t.Errorf("%s: it was opened", name)
		}
		if _, made := put(t, c, "a"); !made || !has(c, "a") {
			t.Errorf("%s: it was not made again", name)
		}
	}
}

func TestEviction(t *testing.T) {
	c := small(t)
	for i, id := range []string{"a", "b", "c"} {
		e, _ := put(t, c, id)
		if id != "a" { // the oldest stays in use
			e.Close()
		}
		at := time.Now().Add(time.Duration(i-9) * time.Hour)
		os.Chtimes(e.path+tagSuffix, at, at)
	}
	has(c, "b")
	if e, _ := put(t, c, "huge"); e != nil || len(c.items()) != 3 {
		t.Errorf("after an entry over the limit, the cache has %v", c.items())
	}
	put(t, c, "d")
	for id, want := range map[string]bool{"a": true, "b": true, "c": false, "d": true} {
		if has(c, id) != want {
			t.Errorf("%s is there: %v", id, !want)
		}
	}
	if e, _ := put(t, c, "xy"); e != nil || !has(c, "a") || !has(c, "d") {
		t.Error("entries in use have made way")
	}
}

func TestNoCache(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	for _, c := range []*Cache{nil, At(file)} {
		if e, _ := put(t, c, "a"); e != nil || has(c, "a") {
			t.Errorf("cache %q has an entry", c.Folder())
		}
	}
	huge := &Cache{folder: t.TempDir(), limit: 1 << 62}
	if huge.Create(t.Context(), key("a"), "a", 1<<60, nil) != nil {
		t.Error("an entry is larger than the disk")
	}
}

// Locks belong to open files, so goroutines meet as processes do.
func TestOneOfManyMakesAnEntry(t *testing.T) {
	c := small(t)
	var makers atomic.Int32
	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			e, made := put(t, c, "a")
			if made {
				makers.Add(1)
			}
			if e == nil {
				t.Error("no entry")
			} else if b, _ := io.ReadAll(e.File); !bytes.Equal(b, content("a")) {
				t.Errorf("the entry has %.20q", b)
			}
		})
	}
	if all.Wait(); makers.Load() != 1 {
		t.Errorf("it was made %d times", makers.Load())
	}
}

func TestWaitingForADraft(t *testing.T) {
	c := small(t)
	first := c.Create(t.Context(), key("a"), "a", 1000, nil)
	ctx, cancel := context.WithCancel(t.Context())
	if c.Create(ctx, key("a"), "a", 1000, func(string, int64, int64) { cancel() }) != nil {
		t.Error("two drafts at once")
	}
	second := c.Create(t.Context(), key("a"), "a", 1000, func(string, int64, int64) { first.Close() })
	defer second.Close()
	if second == nil || !second.Draft || !inPlace(second.File) {
		t.Errorf("after the first draft was abandoned: %+v", second)
	}
}

func write(t *testing.T, c *Cache, names ...string) {
	for _, name := range names {
		path := filepath.Join(c.folder, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, content("a"), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
}

var aChunk = strings.Repeat("0f", 32)

func TestClear(t *testing.T) {
	c := At(t.TempDir())
	foreign := []string{"notes.part", "checkpoints/run-1/" + aChunk, "models/model.safetensors", "derived/my.tag", "key"}
	write(t, c, foreign...)
	write(t, c, aChunk, "models/"+aChunk, "models/0f0f0f0f-123.part")
	used, _ := put(t, c, "a")
	unused, _ := put(t, c, "b")
	unused.Close()
	release := c.HoldChunks(c.folder, 0, 0)
	write(t, c, "derived/lost-"+aChunk[:32]) // without a tag
	var listed []string
	for _, it := range c.List() {
		listed = append(listed, fmt.Sprint(it.Label, " ", it.Size, it.InUse))
	}
	slices.Sort(listed)
	if want := []string{"data fetched from other peers 1000 true", "models fetched from other peers 2000 true",
		"the entry a 1000 true", "the entry b 1000 false", "unfinished lost 1000 false"}; !slices.Equal(listed, want) {
		t.Errorf("listed %q, want %q", listed, want)
	}
	if freed, kept, err := c.Clear(); freed != 2000 || len(kept) != 3 || err != nil || !has(c, "a") || has(c, "b") {
		t.Errorf("freed %d and kept %v: %v", freed, kept, err)
	}
	release()
	used.Close()
	if freed, _, err := c.Clear(); freed != 4000 || err != nil || len(c.List()) > 0 {
		t.Errorf("freed %d and left %v: %v", freed, c.List(), err)
	}
	for _, name := range foreign {
		if _, err := os.Stat(filepath.Join(c.folder, name)); err != nil {
			t.Error(err)
		}
	}
}

func TestChunksAndEntriesShareTheLimit(t *testing.T) {
	c := small(t)
	write(t, c, aChunk)
	e, _ := put(t, c, "abc")
	if e.Close(); len(c.List()) != 1 || !has(c, "abc") {
		t.Errorf("after a large entry: %v", c.List())
	}
	if c.HoldChunks(c.folder, 1000, 2000)(); has(c, "abc") {
		t.Error("there is no room for a download")
	}
}
