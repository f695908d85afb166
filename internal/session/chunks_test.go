package session

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"shoal/internal/cache"
)

func TestCacheFolder(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	t.Setenv("XDG_CACHE_HOME", "")
	t.Setenv("LocalAppData", t.TempDir())
	log := slog.New(slog.DiscardHandler)
	base, err := os.UserCacheDir()
	if err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	own := filepath.Join(t.TempDir(), "a", "b")
	for setting, want := range map[string]string{"": filepath.Join(base, "shoal", "chunks"), cache.None: "", own: own} {
		if got, err := cacheFolder(setting, log); err != nil || got != want {
			t.Errorf("cache %q: %q, %v, want %q", setting, got, err, want)
		}
	}
	if _, err := cacheFolder(file, log); err == nil || !strings.HasPrefix(err.Error(), "cache: ") {
		t.Errorf("a file as cache: %v", err)
	}
	t.Setenv("XDG_CACHE_HOME", file) // on systems that use this variable, the folder can't be created
	if got, err := cacheFolder("", log); err != nil || got != "" && got != filepath.Join(base, "shoal", "chunks") {
		t.Errorf("no place for a cache: %q, %v", got, err)
	}
}
