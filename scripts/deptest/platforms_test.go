package deptest

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/tools/go/packages"
)

// TestOtherPlatforms type-checks both modules for the platforms that are released but not tested. That takes seconds,
// whereas compiling for them takes minutes.
func TestOtherPlatforms(t *testing.T) {
	if testing.Short() {
		t.Skip("parses both modules and all their dependencies")
	}
	// A temporary workspace lets one pass cover both modules.
	t.Chdir("../..")
	t.Setenv("GOWORK", filepath.Join(t.TempDir(), "go.work"))
	root, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	if out, err := exec.Command("go", "work", "init", root, filepath.Join(root, "scripts")).CombinedOutput(); err != nil {
		t.Fatalf("go work init: %v\n%s", err, out)
	}
	for _, p := range []struct{ os, arch, tags string }{
		{"linux", "arm64", ""}, {"darwin", "arm64", ""}, {"windows", "amd64", ""}, {"linux", "amd64", "nocuda"},
	} {
		t.Run(p.os+"-"+p.arch+p.tags, func(t *testing.T) {
			found, err := packages.Load(&packages.Config{
				Context:    t.Context(),
				Mode:       packages.LoadAllSyntax,
				BuildFlags: []string{"-mod=readonly", "-tags=" + p.tags},
				Env:        append(os.Environ(), "GOOS="+p.os, "GOARCH="+p.arch, "CGO_ENABLED=0"),
			}, "./...", "./scripts/...")
			if err != nil {
				t.Fatal(err)
			}
			checked := 0
			packages.Visit(found, nil, func(p *packages.Package) {
				checked++
				for _, e := range p.Errors {
					t.Error(e)
				}
			})
			if checked < 500 {
				t.Errorf("only %d packages were checked, so some must be missing", checked)
			}
		})
	}
}
