//go:build unix

package main

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"shoal"
)

// release1 holds files written by the first release, and a list of its flags. All of them must keep working.
const release1 = "testdata/release-1"

// storedReport reads a report from the first release and checks that all its fields still exist.
func storedReport(t *testing.T, name string) (r shoal.Report) {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(release1, name))
	if err != nil {
		t.Fatal(err)
	}
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	if err := d.Decode(&r); err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return r
}

// Resuming the first release's checkpoints from step 20, with a different number of peers, gives the same hash at step
// 30 as the first release did.
func TestRelease1Resumes(t *testing.T) {
	for _, c := range []struct {
		run, kept, report string
		args              []string
	}{
		{"gpt.yaml", "gpt-checkpoints", "gpt.json", []string{"--data", "text:" + filepath.Join(release1, "text.txt")}},
		{"small.yaml", "vit-checkpoints", "vit.json", nil},
	} {
		t.Run(c.run, func(t *testing.T) {
			want, dir := storedReport(t, c.report), t.TempDir()
			if err := os.CopyFS(dir, os.DirFS(filepath.Join(release1, c.kept))); err != nil {
				t.Fatal(err)
			}
			code, stdout, stderr := command(t,
				append([]string{"testnet", "--run", filepath.Join(release1, c.run), "--peers", "1", "--json",
					"--checkpoint", dir, "--resume", "--report", t.TempDir()}, c.args...)...)
			var got shoal.Report
			if err := json.Unmarshal([]byte(stdout), &got); code != exitOK || err != nil {
				t.Fatalf("exit code %d, %v, stderr %s", code, err, stderr)
			}
			if got.ResumedStep != 20 || got.Steps != want.Steps || got.StateHash != want.StateHash {
				t.Errorf("from step %d to step %d with state hash %s, want 20, %d and %s",
					got.ResumedStep, got.Steps, got.StateHash, want.Steps, want.StateHash)
			}
		})
	}
}

// `eval` and `sample` print the same output for the stored models as the first release did.
func TestRelease1Models(t *testing.T) {
	gpt, text := filepath.Join(release1, "gpt-model"), "text:"+filepath.Join(release1, "text.txt")
	for _, c := range []struct {
		args []string
		want string
	}{
		{[]string{"eval", gpt, "--data", text}, "accuracy    22.97% of 492 held-out labels, loss 3.7707\n"},
		{[]string{"eval", filepath.Join(release1, "vit-model")}, "accuracy    20.00% of 200 held-out labels, loss 2.1723\n"},
		{[]string{"sample", gpt, "--prompt", "The ", "--tokens", "8"}, "The 1h$\xa8bu\x0f2\n"},
	} {
		if code, stdout, stderr := command(t, c.args...); code != exitOK || stdout != c.want {
			t.Errorf("%q: exit code %d, %q, %s; want %q", c.args, code, stdout, stderr, c.want)
		}
	}
}

// A run accepts the first release's plan, which identifies its run file by hash.
func TestRelease1Plan(t *testing.T) {
	skipShort(t)
	code, stdout, stderr := command(t, "testnet", "--run", filepath.Join(release1, "small.yaml"), "--peers", "2",
		"--json", "--checkpoint", t.TempDir(), "--plan", filepath.Join(release1, "plan.json"), "--report", t.TempDir())
	var got shoal.Report
	if err := json.Unmarshal([]byte(stdout), &got); code != exitOK || err != nil {
		t.Fatalf("exit code %d, %v, stderr %s", code, err, stderr)
	}
	if got.Plan == nil {
		t.Error("the report doesn't compare the run with the plan")
	}
}

// TestRelease1Flags: every flag of the first release is still there.
func TestRelease1Flags(t *testing.T) {
	text, err := os.ReadFile(filepath.Join(release1, "flags.txt"))
	if err != nil {
		t.Fatal(err)
	}
	root := (&app{}).root()
	root.InitDefaultCompletionCmd()
	for line := range strings.Lines(string(text)) {
		command, flag, ok := strings.Cut(strings.TrimSpace(line), "--")
		path := strings.Fields(command)
		cmd, rest, err := root.Find(path)
		if !ok || err != nil || len(rest) > 0 {
			t.Errorf("%q: no such command (%v)", line, err)
			continue
		}
		if !hasFlag(cmd, flag) {
			t.Errorf("shoal %shas no --%s", command, flag)
		}
	}
}

func hasFlag(cmd *cobra.Command, name string) bool {
	return cmd.Flags().Lookup(name) != nil || cmd.InheritedFlags().Lookup(name) != nil
}
