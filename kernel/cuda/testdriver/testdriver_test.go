//go:build linux && !nocuda && (amd64 || arm64)

package testdriver_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"shoal/kernel"
	"shoal/kernel/cuda"
	"shoal/kernel/cuda/internal/driver"
	"shoal/kernel/cuda/testdriver"
	"shoal/kernel/kerneltest"
)

// faults has one mistake that a GPU may forgive for each group of ops, and the message expected from the suite.
var faults = []struct {
	group, mistake, says string
	testdriver.Fault
}{
	{"MatMul", "a tile is used before its copy is waited for", `element`,
		testdriver.Fault{File: "kernels/tile.h",
			Old: "copy_wait<T::pieces - 2>();\n      sync();\n    }\n    copy_piece(sa",
			New: "sync();\n    }\n    copy_piece(sa"}},
	{"Elementwise", "one element too many", `element`,
		testdriver.Fault{File: "kernels/elementwise.cu",
			Old: "each(n, [=](i64 i) { return f32x2{a[i]",
			New: "each(n + 1, [=](i64 i) { return f32x2{a[i]"}},
	{"Embedding", "a barrier is missing", `element`,
		testdriver.Fault{File: "kernels/embedding_backward.cu", Old: "sync(); // every thread", New: "// every thread"}},
	{"Reductions", "a warp's maximum leaves lanes out", `element`,
		testdriver.Fault{File: "kernels/loss.cu", Old: "half = 16", New: "half = 8"}},
	{"LayerNorm", "threads end before the others have their lanes", `lanes of a warp wait for others`,
		testdriver.Fault{File: "kernels/norm.cu",
			Old: "if (!mine) row = rows - 1;\n  x += row * cols;\n  y += row * cols;\n  float n",
			New: "if (!mine) return;\n  x += row * cols;\n  y += row * cols;\n  float n"}},
	{"Rows", "a matrix is read beyond its end", `past the end of an allocation`,
		testdriver.Fault{File: "kernels/rows.cu", Old: "x[row * cols]", New: "x[row * cols + 4096]"}},
}

// A process can load only one driver, so the suite runs on the faulty driver in a child process.
func TestSuiteFindsFaults(t *testing.T) {
	if library := os.Getenv("FAULTY_DRIVER"); library != "" {
		runSuite(t, library)
		return
	}
	var all []testdriver.Fault
	var groups string
	for _, f := range faults {
		all = append(all, f.Fault)
		groups += f.group + "|"
	}
	cmd := exec.Command(os.Args[0], "-test.run=^TestSuiteFindsFaults$/^ops$/^("+groups+"Update)$", "-test.v")
	cmd.Env = append(os.Environ(), "FAULTY_DRIVER="+filepath.Join(testdriver.BuildWith(t, all...), "libcuda.so.1"))
	out, _ := cmd.CombinedOutput()
	if !strings.Contains(string(out), "--- PASS: TestSuiteFindsFaults/ops/Update") {
		t.Fatalf("the group without a fault should pass:\n%s", out)
	}
	for _, f := range faults {
		found := regexp.MustCompile(`(?s)=== RUN   TestSuiteFindsFaults/ops/` + f.group +
			`\n(.*?)(=== RUN|--- FAIL: TestSuiteFindsFaults )`).FindSubmatch(out)
		if found == nil || !strings.Contains(string(found[1]), f.says) {
			t.Errorf("%s: %s: want %q in %q", f.group, f.mistake, f.says, found)
		}
	}
}

func runSuite(t *testing.T, library string) {
	if _, err := driver.OpenLibrary(library); err != nil {
		t.Fatal(err)
	}
	kerneltest.Run(t, func(t *testing.T) kernel.Device {
		d, err := cuda.Open(cuda.Config{})
		if err != nil {
			t.Fatal(err)
		}
		return d
	})
}
