// Package usercache keeps tests out of the cache of the user who runs them.
package usercache

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"
)

// Run is m.Run with an empty folder as os.UserCacheDir, for this process and its children.
func Run(m *testing.M) int {
	dir, err := os.MkdirTemp("", "shoal-test-cache-")
	if err != nil {
		panic(err)
	}
	defer os.RemoveAll(dir)
	var kept map[string]string // tests that build programs still need Go's own caches
	text, _ := exec.Command("go", "env", "-json", "GOCACHE", "GOMODCACHE", "GOENV").Output()
	json.Unmarshal(text, &kept)
	for name, value := range kept {
		os.Setenv(name, value)
	}
	os.Setenv("HF_HUB_OFFLINE", "1") // a test of names sets up its own hub
	os.Setenv("HF_HUB_CACHE", filepath.Join(dir, "hub"))
	switch runtime.GOOS {
	case "windows":
		os.Setenv("LocalAppData", dir)
	case "darwin":
		os.Setenv("HOME", dir)
	default:
		os.Setenv("XDG_CACHE_HOME", dir)
	}
	return m.Run()
}

// Own gives the test an empty cache folder, so that `shoal status` sees no other processes.
func Own(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"XDG_CACHE_HOME", "HOME", "LocalAppData"} {
		t.Setenv(name, dir)
	}
}
