package main

import (
	"bufio"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"shoal/kernel/cuda/testdriver"
)

// TestRehearsal builds and unpacks the archive and runs the whole check, with small sizes and the test driver.
func TestRehearsal(t *testing.T) {
	if testing.Short() {
		t.Skip("builds the program and the test driver")
	}
	driver, folder := testdriver.Build(t), t.TempDir()
	run := func(dir, program string, args ...string) {
		t.Helper()
		cmd := exec.Command(program, args...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "PYTHON=none", "CGO_ENABLED=1") // cgo on, to reuse the build cache
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %v\n%s", cmd.Args, err, out)
		}
	}
	run("../..", "make", "gpu-bundle")
	archive, err := filepath.Abs("../../build/gpu-bundle.tar.gz")
	if err != nil {
		t.Fatal(err)
	}
	run(folder, "tar", "-xzf", archive)
	found := func() (text []byte, r result) {
		t.Helper()
		text, err := os.ReadFile(filepath.Join(folder, "gpu-check.json"))
		if err == nil {
			err = json.Unmarshal(text, &r)
		}
		if err != nil {
			t.Fatal(err)
		}
		return text, r
	}
	interrupt(t, folder, driver)
	if text, r := found(); r.Card.Name == "" || len(r.Parts) == 0 || len(r.Parts) == len(parts) {
		t.Errorf("result after an interrupt: %s", text)
	}
	run(folder, "gpu-check/scripts/gpu-check.sh", "--stub", driver)
	text, r := found()
	steps := 0
	for _, m := range r.Rows {
		if m.Seconds <= 0 || m.Name == "LoRA step" && (m.Waits == 0 || m.Launches <= m.Waits) {
			t.Errorf("%+v", m)
		}
		if m.Name == "training step" || m.Name == "LoRA step" {
			steps++
		}
	}
	if len(r.Parts) != len(parts) || r.Card.Name == "" || steps != 5 ||
		!strings.Contains(strings.Join(r.Notes, "\n"), "end with the model") {
		t.Errorf("result: %s", text)
	}
}

// interrupt starts a rehearsal and ends it during its second part.
func interrupt(t *testing.T, folder, driver string) {
	t.Helper()
	cmd := exec.Command("gpu-check/scripts/gpu-check.sh", "--stub", driver)
	cmd.Dir, cmd.Env = folder, append(os.Environ(), "PYTHON=none")
	stderr, err := cmd.StderrPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	for lines := bufio.NewScanner(stderr); lines.Scan(); {
		if strings.HasPrefix(lines.Text(), parts[1].name) {
			_ = cmd.Process.Signal(os.Interrupt)
		}
	}
	if cmd.Wait() == nil {
		t.Error("the check succeeded although it was interrupted")
	}
}
