//go:build unix || windows

package cache

import (
	"bytes"
	"context"
	"io"
	"os"
	"path/filepath"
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
