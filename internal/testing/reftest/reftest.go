// Package reftest gives tests the real models and the Python programs that Shoal is compared with.
//
// The models and programs take gigabytes, so the tests that use them run only in the `long-reference` parts of
// `make long`, which install them. Those select them by name: "Reference" must follow "Test".
package reftest

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
)

// Model returns the folder of a model that scripts/reference/download.py fetches, such as "gpt2".
func Model(t testing.TB, name string) string {
	t.Helper()
	return find(t, "build", "models", name)
}

// Program returns the path of a program in the Python environment, such as "mlflow".
func Program(t testing.TB, name string) string {
	t.Helper()
	return find(t, "build", "venv-reference", "bin", name)
}

// Python runs a script of scripts/reference on one thread and returns its standard output.
func Python(t testing.TB, script string, args ...string) []byte {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), Program(t, "python"), find(t, "scripts", "reference", script))
	cmd.Args = append(cmd.Args, args...)
	cmd.Env = append(os.Environ(), "OMP_NUM_THREADS=1", "HF_HUB_OFFLINE=1")
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s%s", script, err, out, &stderr)
	}
	return out
}

// packageDir is read at startup, because tests may change the working directory.
var packageDir, _ = os.Getwd()

// find returns the absolute path of a file, given its path from the repository's root.
func find(t testing.TB, parts ...string) string {
	t.Helper()
	if os.Getenv("SHOAL_REFERENCE") == "" {
		t.Skip("needs real models or PyTorch: run make long-reference")
	}
	name := filepath.Join(parts...)
	for dir := packageDir; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if _, err := os.Stat(filepath.Join(dir, name)); err == nil {
			return filepath.Join(dir, name)
		}
	}
	t.Fatalf("%s is missing: run make long-reference", name)
	return ""
}

// TinyModels are the language models in testdata/hf, which scripts/reference/make_tiny_models.py has written.
var TinyModels = []string{"gpt2", "llama", "llama3", "llama-linear", "qwen2", "qwen3", "qwen3-yarn", "mistral",
	"gemma3", "phi3", "phi4", "smollm3", "granite"}
