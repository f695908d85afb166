package buildwasm

import (
	"compress/gzip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// A peer is compressed only once, and files from other builds are removed.
func TestFolder(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "dist")
	if err := clear(dir, "shoal-01.wasm"); err != nil {
		t.Fatal(err)
	}
	packs := 0
	p := Packer{".x", 1, func(data []byte) ([]byte, error) {
		packs++
		return append([]byte("packed "), data...), nil
	}}
	file := filepath.Join(dir, "shoal-01.wasm.x")
	for range 2 {
		if n, err := p.into(file, []byte("peer")); n != len("packed peer") || err != nil {
			t.Errorf("%d bytes, %v", n, err)
		}
	}
	if packs != 1 {
		t.Errorf("packed %d times", packs)
	}
	for _, name := range []string{"shoal-00.wasm.x", "shoal-01.wasm.x.part", "build.mjs", "README.md"} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := clear(dir, "shoal-01.wasm"); err != nil {
		t.Fatal(err)
	}
	var left []string
	entries, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		left = append(left, e.Name())
	}
	if want := []string{".level.x", "README.md", "shoal-01.wasm.x"}; !slices.Equal(left, want) {
		t.Errorf("remaining files are %q, want %q", left, want)
	}
}

func TestGzip(t *testing.T) {
	data := make([]byte, 10000)
	z, err := Gzip(gzip.BestCompression).Pack(data)
	if err != nil || len(z) > 100 {
		t.Errorf("%d bytes, %v", len(z), err)
	}
	again, err := Gzip(gzip.BestCompression).Pack(data)
	if err != nil || !slices.Equal(z, again) {
		t.Errorf("compressing again gives different bytes (%v)", err)
	}
}

// The tag is meant for another compiler, so a new dependency could take it for much more than a wish to be small.
func TestTagChangesOnePackage(t *testing.T) {
	if testing.Short() {
		t.Skip("lists all packages twice")
	}
	list := func(tags string) []string {
		cmd := exec.Command("go", "list", "-deps", "-tags", tags, "-f", "{{.ImportPath}} {{.GoFiles}}", "shoal/wasm")
		cmd.Env = append(os.Environ(), "GOOS=js", "GOARCH=wasm", "CGO_ENABLED=0")
		out, err := cmd.Output()
		if err != nil {
			t.Fatal(err)
		}
		return strings.Split(string(out), "\n")
	}
	plain := list("")
	changed := slices.DeleteFunc(list(tag), func(p string) bool { return slices.Contains(plain, p) })
	if len(changed) != 1 || !strings.Contains(changed[0], "/secp256k1/") {
		t.Errorf("the tag changes %q, want only secp256k1", changed)
	}
}

// A quick build must not pass for a release's.
func TestAnotherLevelIsCompressedAgain(t *testing.T) {
	file := filepath.Join(t.TempDir(), "peer.br")
	var packed []int
	for _, level := range []int{6, 6, 11, 11} {
		p := Packer{".br", level, func([]byte) ([]byte, error) {
			packed = append(packed, level)
			return make([]byte, level), nil
		}}
		if size, err := p.into(file, nil); size != level || err != nil {
			t.Errorf("level %d: the file is from level %d: %v", level, size, err)
		}
	}
	if !slices.Equal(packed, []int{6, 11}) {
		t.Errorf("it has compressed at the levels %v", packed)
	}
}
