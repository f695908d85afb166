package source

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/fstest"

	"shoal/internal/cache"
	"shoal/internal/work"
)

// outcome returns all that a run sees of f, and whether it was tokenized. onWork may be nil.
func outcome(t testing.TB, f Files, onWork work.Listener) (all string, tokenized bool) {
	s, err := Open(work.With(t.Context(), func(what string, done, total int64) {
		if tokenized = tokenized || strings.HasPrefix(what, "tokenizing"); onWork != nil {
			onWork(what, done, total)
		}
	}), f)
	if err != nil {
		return err.Error(), false
	}
	defer s.Close()
	m := s.Manifest()
	return fmt.Sprintln(m.Identity, m.Tokenized, m.Reading, m.Chat, s.Name, s.Contents, s.Notes, s.Path(0)), tokenized
}

// throughCache checks that f reads as it does without a cache, twice. It reports whether the first time tokenized.
func throughCache(t testing.TB, f Files, c *cache.Cache) (tokenized bool) {
	t.Helper()
	want, _ := outcome(t, f, nil)
	f.Cache = c
	first, tokenized := outcome(t, f, nil)
	if second, again := outcome(t, f, nil); first != want || second != want || again {
		t.Errorf("with a cache:\n%sthen (tokenized: %v):\n%swithout:\n%s", first, again, second, want)
	}
	return tokenized
}

// changedParent returns the tiny tokenizer's folder, with one replacement in a file.
func changedParent(t *testing.T, name, old, with string) fstest.MapFS {
	folder := fstest.MapFS{name: {}}
	for _, name := range []string{"tokenizer.json", "tokenizer_config.json"} {
		b, err := os.ReadFile("../../testdata/hf/tokenizer/" + name)
		if err != nil {
			t.Fatal(err)
		}
		folder[name] = &fstest.MapFile{Data: b}
	}
	folder[name].Data = []byte(strings.Replace(string(folder[name].Data), old, with, 1))
	return folder
}

func TestWhatTokensDependOn(t *testing.T) {
	chats := chatOfLength(3, 3) + `{"prompt": "p", "completion": "", "note": "unseen"}` + "\n" + chatOfLength(3, 30)
	const template = `{% for m in messages %}{{ m.role }}{{ m.content }}<|im_end|>{% endfor %}assistant`
	for name, c := range map[string]struct {
		change func(f *Files)
		again  bool
	}{
		"a longer context":    {func(f *Files) { f.Context = 999 }, false},
		"a context that fits": {func(f *Files) { f.Context = 150 }, false},
		"an evaluation":       {func(f *Files) { f.EvalOnly = true }, false},
		"a copy":              {func(f *Files) { f.Paths = withParent(t, "chat", chats).Paths }, false},
		"a context that cuts": {func(f *Files) { f.Context = 30 }, true},
		"columns":             {func(f *Files) { f.Columns = []string{"completion", "prompt"} }, true},
		"a template":          {func(f *Files) { f.Parent = changedParent(t, "chat_template.jinja", "", template) }, true},
		"a tokenizer":         {func(f *Files) { f.Parent = changedParent(t, "tokenizer.json", `"7"`, `"7" `) }, true},
		"a kind":              {func(f *Files) { f.Kind = "text" }, true},
		"the content, but not its size or time": {func(f *Files) {
			before, _ := os.Stat(f.Paths[0])
			os.WriteFile(f.Paths[0], []byte(strings.ReplaceAll(chats, "7", "5")), 0o600)
			os.Chtimes(f.Paths[0], before.ModTime(), before.ModTime())
		}, true},
	} {
		f, kept := withParent(t, "chat", chats), cache.At(t.TempDir())
		if f.Context = 200; !throughCache(t, f, kept) {
			t.Fatal("an empty cache has tokens")
		}
		if c.change(&f); throughCache(t, f, kept) != c.again {
			t.Errorf("%s: tokenized again: %v", name, !c.again)
		}
	}
}

// Random chats with faults read the same on one core and on many, and from the cache under any context and path.
func TestRandomChatsThroughCache(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	for seed := range uint64(6) {
		r, files := rand.New(rand.NewPCG(seed, 1)), map[string]string{}
		for _, name := range []string{"train.jsonl", "val.jsonl"} {
			for range 10 + r.IntN(20) {
				var turns []string
				for range 1 + r.IntN(3) {
					turns = append(turns, fmt.Sprintf(`{"role": "user", "content": %q}, {"role": "assistant", "content": %q}`,
						strings.Repeat("7", 1+r.IntN(20)), strings.Repeat("8", r.IntN(9))))
				}
				line := `{"messages": [` + strings.Join(turns, ",") + "]}\n"
				files[name] += []string{"{broken\n", `{"text": "t"}` + "\n", line}[min(2, r.IntN(12))]
			}
			files[name] = oneChat + files[name]
		}
		kept := cache.At(t.TempDir())
		for range 4 {
			f := Files{Kind: "chat", Paths: []string{put(t, files)}, Parent: tinyParent, Context: 30 + r.IntN(250),
				SkipBad: r.IntN(5) > 0}
			runtime.GOMAXPROCS(1)
			alone, _ := outcome(t, f, nil)
			runtime.GOMAXPROCS(4)
			if many, _ := outcome(t, f, nil); many != alone {
				t.Errorf("seed %d: on four cores:\n%son one:\n%s", seed, many, alone)
			}
			throughCache(t, f, kept)
		}
	}
}

func TestDamagedTokensAreMadeAgain(t *testing.T) {
	f, kept, r := withParent(t, "chat", oneChat+oneChat), cache.At(t.TempDir()), rand.New(rand.NewPCG(1, 2))
	throughCache(t, f, kept)
	files, _ := filepath.Glob(filepath.Join(kept.Folder(), "derived", "*[^g]")) // not the tag
	for i := range 20 {
		b, err := os.ReadFile(files[0])
		if err != nil {
			t.Fatal(err)
		}
		if at := r.IntN(len(b)); i%4 == 0 {
			b = b[:at]
		} else {
			b[at] ^= 1 << r.IntN(8)
		}
		if os.WriteFile(files[0], b, 0o600); !throughCache(t, f, kept) {
			t.Errorf("damage %d went unnoticed", i)
		}
	}
}

func TestFileChangesWhileItIsTokenized(t *testing.T) {
	f, kept := withParent(t, "chat", chatOfLength(1, 1)), cache.At(t.TempDir())
	f.Cache = kept
	outcome(t, f, func(what string, done, _ int64) {
		if strings.HasPrefix(what, "tokenizing") && done == 0 {
			os.WriteFile(f.Paths[0], []byte(chatOfLength(2, 2)), 0o600)
		}
	})
	os.WriteFile(f.Paths[0], []byte(chatOfLength(1, 1)), 0o600)
	f.Cache = nil
	throughCache(t, f, kept)
}

func TestPeersOnOneMachineTokenizeOnce(t *testing.T) {
	for _, context := range []int{40, 200} { // the first cuts the chats
		f := withParent(t, "chat", strings.Repeat(chatOfLength(1, 50), 20))
		f.Context = context
		want, _ := outcome(t, f, nil)
		f.Cache = cache.At(t.TempDir())
		var times atomic.Int32
		var peers sync.WaitGroup
		for range 4 {
			peers.Go(func() {
				got, tokenized := outcome(t, f, nil)
				if got != want {
					t.Errorf("got %swant %s", got, want)
				}
				if tokenized {
					times.Add(1)
				}
			})
		}
		if peers.Wait(); times.Load() != 1 {
			t.Errorf("context %d: tokenized %d times", context, times.Load())
		}
	}
}
