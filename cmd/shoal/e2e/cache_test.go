//go:build unix

package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"shoal/internal/cache"
	"shoal/internal/task"
	"shoal/internal/task/tasktest"
	"shoal/internal/testing/tier"
	"shoal/runfile"
)

// init and up share one entry, although init measures the chats with another context. --cache none keeps nothing.
func TestCacheCommand(t *testing.T) {
	tier.NeedFull(t)
	t.Setenv("HOME", t.TempDir())
	t.Setenv("XDG_CACHE_HOME", "")
	lists := func(want string) {
		t.Helper()
		if out := shoalOut(t, "cache"); !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("shoal cache prints\n%swant %s", out, want)
		}
	}
	const empty = `^total +0 B of at most 50.0 GiB\nfolder .*shoal/chunks\n$`
	lists(empty)
	parent := tasktest.Parent(t, runfile.Model{Type: "gpt", Vocab: 320, Context: 1024, Dim: 16, Depth: 1, Heads: 2},
		task.BuildModel)
	up := []string{"up", writeRun(t, initFrom(t, parent, "--data", logChats, "--steps", "1")), "--listen", "127.0.0.1:0"}
	shoalOut(t, up...)
	lists(`^what +size +last used\ntokens of log.jsonl for \S+ +[0-9.]+ KiB +20\d\d-.*\n\ntotal +[0-9.]+ KiB`)

	e := cache.At("").Create(t.Context(), cache.Key{Kind: "base", ID: "1"}, "a base", 1024, nil)
	e.Commit()
	lists(`\na base +1.00 KiB +in use\n`)
	if out := shoalOut(t, "cache", "clear"); !strings.HasSuffix(out, "\nkept        a base (1.00 KiB): in use\n") {
		t.Errorf("shoal cache clear prints %q", out)
	}
	e.Close()
	shoalOut(t, "cache", "clear")
	short := filepath.Join(t.TempDir(), "short.yaml") // its other keys are fitted to the data
	os.WriteFile(short, []byte("train: {steps: 1}"), 0o600)
	shoalOut(t, "up", short, "--from", parent, "--data", logChats, "--cache", "none", "--listen", "127.0.0.1:0")
	lists(empty)

	missing := filepath.Join(t.TempDir(), "missing")
	code, _, stderr := command(t, "cache", "clear", "--cache", missing)
	if _, err := os.Stat(missing); code != exitWrongInput || !strings.Contains(stderr, "not a folder") || err == nil {
		t.Errorf("a missing folder: exit code %d, %q", code, stderr)
	}
}
