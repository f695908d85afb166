//go:build linux

package testdriver

import (
	"strings"
	"testing"

	"shoal/internal/testing/need"
)

// Build compiles the libraries and returns their folder. Results are cached per user. It skips the test with -short, or
// if g++ is missing.
func Build(t testing.TB) string { return BuildWith(t) }

// Fault is a deliberate bug: it replaces Old, which must occur exactly once, with New. File is a path under
// kernel/cuda.
type Fault struct{ File, Old, New string }

// BuildWith is like Build, but injects faults into the kernels or the driver.
func BuildWith(t testing.TB, faults ...Fault) string {
	t.Helper()
	if testing.Short() {
		t.Skip("building the CUDA test driver is slow and needs g++")
	}
	need.Program(t, "g++")
	sources, err := read()
	if err != nil {
		t.Fatal(err)
	}
	for _, f := range faults {
		if n := strings.Count(sources[f.File], f.Old); n != 1 {
			t.Fatalf("%s has %q %d times, not once", f.File, f.Old, n)
		}
		sources[f.File] = strings.Replace(sources[f.File], f.Old, f.New, 1)
	}
	folder, err := build(sources)
	if err != nil {
		t.Fatalf("building the CUDA test driver: %v", err)
	}
	return folder
}
