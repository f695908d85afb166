//go:build unix

package e2e

import (
	"bytes"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"shoal/cmd/shoal/internal/cli"
	"shoal/internal/testing/tier"
)

// trainOn writes a file to the current folder and runs `shoal train` on it.
func trainOn(t *testing.T, name, content, typed string, flags ...string) (code int, stdout, stderr string) {
	t.Helper()
	if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	var out, errs bytes.Buffer
	args := append([]string{"train", name, "--listen", "127.0.0.1:0", "--page", "none"}, flags...)
	code = cli.Run(t.Context(), args, strings.NewReader(typed), &out, &errs)
	return code, out.String(), errs.String()
}

func TestTrainEndsAtAPrompt(t *testing.T) {
	tier.NeedFull(t)
	t.Chdir(t.TempDir())
	const edited = "# the user's own file\n"
	if err := os.WriteFile("my-notes.yaml", []byte(edited), 0o600); err != nil {
		t.Fatal(err)
	}
	code, out, errs := trainOn(t, "my notes.txt", strings.Repeat("High tide at noon.\n", 3000), "Low ti\n", "--steps", "3")
	const linkWarning = "before you share the link: anyone who joins can read the data and the model"
	inOrder := regexp.MustCompile(`(?s)3 steps in about \d.*--steps 51 .*my-notes-2.yaml.*shoal:.*` + linkWarning +
		`.*state hash +([0-9a-f]{64}).*\nLow ti.{20}`).FindStringSubmatch(out)
	if code != exitOK || inOrder == nil {
		t.Fatalf("exit code %d\n%s%s", code, out, errs)
	}
	if got, _ := os.ReadFile("my-notes.yaml"); string(got) != edited {
		t.Errorf("the user's file was replaced with %q", got)
	}
	again := shoalOut(t, "up", "my-notes-2.yaml", "--listen", "127.0.0.1:0", "--page", "none", "--out", "none")
	if !strings.Contains(again, inOrder[1]) || !strings.Contains(again, linkWarning) {
		t.Errorf("the run file doesn't give the hash %s, or the warning is missing:\n%s", inOrder[1], again)
	}
}

func TestTrainOffersAParent(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, c := range []struct{ name, content, want string }{
		{"short.txt", strings.Repeat("High tide at noon.\n", 160), "too short"},
		{"line.txt", "High tide.\n", "too short"},
		{"chats.jsonl", strings.Repeat(`{"prompt": "Tide?", "completion": "High."}`+"\n", 2000), "chat"},
	} {
		code, _, errs := trainOn(t, c.name, c.content, "")
		if code != exitWrongInput || !strings.Contains(errs, c.want) || !strings.Contains(errs, "--from") {
			t.Errorf("%s: exit code %d, %s", c.name, code, errs)
		}
	}
	if left, _ := filepath.Glob("*.yaml"); len(left) > 0 {
		t.Errorf("a refused run left %v", left)
	}
}
