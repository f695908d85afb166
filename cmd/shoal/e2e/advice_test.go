//go:build unix

package e2e

import (
	"path/filepath"
	"strings"
	"testing"
)

func TestErrorsNameFlags(t *testing.T) {
	small := filepath.Join("../../..", "examples", "small.yaml")
	for want, args := range map[string][]string{
		"as in --link 100Mbit": {"plan", small, "--latency", "1ms"},
		"Config.Files.yaml":    {"plan", "Config.Files.yaml"}, // the user's own text is unchanged
	} {
		if code, _, stderr := command(t, args...); code != exitWrongInput || !strings.Contains(stderr, want) {
			t.Errorf("%v: exit code %d, %q, want %q", args, code, stderr, want)
		}
	}
}

func TestWrongTurnsAreNamed(t *testing.T) {
	for line, want := range map[string]string{
		"help trian":                `unknown command "trian", use ` + "`shoal train`",
		"help checkpoint lst":       `unknown command "lst"`,
		"train a.txt --model llama": "use --from",
		"up run.yaml --watch":       "--watch, see",
		"status --watch":            "shoal invite --for watchers",
		"status --lr":               "--lr, see",
		"chat --model tuned":        "without a flag: shoal chat MODEL",
		"join x --peers 2":          "the peer that starts the run",
		"list":                      "use `shoal status`",
		"leave":                     `"leave", see`,
		"invite --for strangers":    "use members, volunteers or watchers",
		"up run.yaml --model llama": "it is model.type in the run file",
	} {
		code, stdout, stderr := command(t, strings.Fields(line)...)
		if code != exitWrongInput || stdout != "" || !strings.Contains(stderr, want) {
			t.Errorf("shoal %s: exit code %d, stdout %q, stderr %q, want %q", line, code, stdout, stderr, want)
		}
	}
}
