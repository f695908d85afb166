//go:build unix

package cli

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

func TestInHome(t *testing.T) {
	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("USERPROFILE", home) // Windows
	for path, want := range map[string]string{
		"~/a/b": filepath.Join(home, "a", "b"), "~": home, "~/": home, "text:~/a.txt": "text:" + filepath.Join(home, "a.txt"),
		"": "", "a/~/b": "a/~/b", "./~/b": "./~/b", "~a/b": "~a/b", "text:a~/b": "text:a~/b", "shoal:abc": "shoal:abc",
		"-": "-",
	} {
		if got, err := expandHome(path); err != nil || got != want {
			t.Errorf("%q is %q, %v, want %q", path, got, err, want)
		}
	}
	t.Setenv("HOME", "")
	t.Setenv("USERPROFILE", "")
	if got, err := expandHome("~/a"); err == nil {
		t.Errorf("without a home folder, ~/a is %q", got)
	}
}

// Every path flag expands ~/, and no command creates a folder named ~.
func TestPathFlags(t *testing.T) {
	var all func(cmd *cobra.Command)
	all = func(cmd *cobra.Command) {
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			kind, _ := pflag.UnquoteUsage(f)
			if path := kind == "file" || kind == "folder" || f.Name == "data"; path != takesPath(f) {
				t.Errorf("%s --%s takes a %s: in pathFlags or not?", cmd.CommandPath(), f.Name, kind)
			}
		})
		for _, c := range cmd.Commands() {
			all(c)
		}
	}
	all(new(app).root())

	home := t.TempDir()
	t.Setenv("HOME", home)
	t.Setenv("USERPROFILE", home)
	text, err := os.ReadFile("../../../../examples/harbour.txt")
	if err != nil {
		t.Fatal(err)
	}
	run := "name: a\nmodel: {dim: 8, depth: 1, heads: 1, context: 16}\n" +
		"data: {path: ~/text.txt, eval: 8}\ntrain: {steps: 2, batch: 2}\ncheckpoint: {every: 1}"
	for name, content := range map[string]string{"text.txt": string(text), "run.yaml": run} {
		if err := os.WriteFile(filepath.Join(home, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	t.Chdir(t.TempDir())
	for _, data := range [][]string{nil, {"--data", "text:~/text.txt"}} {
		ask(t, exitOK, append([]string{"up", "~/run.yaml", "--listen", "127.0.0.1:0", "--page", "none", "--out=~/model",
			"--checkpoint=~/kept", "--report=~/report", "--identity=~/key"}, data...)...)
		for _, made := range []string{"model/config.json", "kept/run.json", "report/report.json", "key"} {
			if err := os.Remove(filepath.Join(home, made)); err != nil {
				t.Error(err)
			}
		}
		if err := os.RemoveAll(filepath.Join(home, "kept")); err != nil {
			t.Fatal(err)
		}
	}
	if left, err := os.ReadDir("."); err != nil || len(left) > 0 {
		t.Errorf("the current folder has %v, %v", left, err)
	}
}
