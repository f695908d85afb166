package repotest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// TestOutsideProgram follows docs/library.md: it builds and runs the page's program in a module outside this one,
// using the page's commands.
func TestOutsideProgram(t *testing.T) {
	if testing.Short() {
		t.Skip("builds two programs")
	}
	checkout, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	page := readTree(t)["docs/library.md"]
	program := codeBlock(t, page, "As a Go library", "go")
	want := codeBlock(t, page, "As a Go library", "text")

	for _, heading := range []string{"With replace", "With a workspace"} {
		t.Run(heading, func(t *testing.T) {
			dir := t.TempDir()
			if err := os.WriteFile(filepath.Join(dir, "main.go"), []byte(program), 0o644); err != nil {
				t.Fatal(err)
			}
			var got string
			for line := range strings.Lines(codeBlock(t, page, heading, "sh")) {
				got = runCommand(t, dir, checkout, line)
			}
			if got != want {
				t.Errorf("the program printed %q, but docs/library.md shows %q", got, want)
			}
		})
	}
}

// codeBlock returns the first fenced block in the given language under a heading.
func codeBlock(t *testing.T, page, heading, language string) string {
	t.Helper()
	_, section, _ := strings.Cut(page, "# "+heading+"\n")
	section, _, _ = strings.Cut(section, "\n##")
	_, block, _ := strings.Cut(section, "```"+language+"\n")
	block, _, found := strings.Cut(block, "```")
	if !found {
		t.Fatalf("there is no %s block under %q", language, heading)
	}
	return block
}

// runCommand runs a command line in dir and returns its standard output. It replaces ../shoal with the checkout's
// real path, because building through a copy or a symlink would miss the build cache.
func runCommand(t *testing.T, dir, checkout, line string) string {
	t.Helper()
	args := strings.Fields(line)
	for i := range args {
		args[i] = strings.ReplaceAll(args[i], "../shoal", checkout)
	}
	var stderr strings.Builder
	cmd := exec.CommandContext(t.Context(), args[0], args[1:]...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	cmd.Env = append(cmd.Environ(), "GOWORK=") // ignore the developer's workspace
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", strings.TrimSpace(line), err, &stderr)
	}
	return string(out)
}
