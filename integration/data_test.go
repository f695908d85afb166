package integration

import (
	"context"
	"errors"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"shoal"
	"shoal/internal/data"
	"shoal/internal/task/tasktest"
	"shoal/internal/testing/tier"
)

// A run on files also has one hash for any number of peers. Each peer has its own copy of the files.
func TestFilesOneRunOneHash(t *testing.T) {
	tier.NeedFull(t)
	hashes := map[string]string{}
	for _, source := range []string{"mnist", "text", "tokens"} {
		t.Run(source, func(t *testing.T) {
			of := func(n int) *shoal.Report {
				return runTogether(t, peers(n, func(i int, c *shoal.Config) {
					if i == 0 {
						c.RunFile = tasktest.OnFiles(source)
					}
					c.Files = tasktest.WriteFiles(t, source)
				})...)[0]
			}
			want := of(1)
			hashes[source] = want.StateHash
			sameRun(t, want, of(3))
			if want.Eval == nil || want.Eval.Loss <= 0 {
				t.Errorf("evaluation %+v", want.Eval)
			}
		})
	}
	if hashes["text"] != hashes["tokens"] {
		t.Errorf("one text, as bytes and as tokens of 16 bits: state hashes %s and %s", hashes["text"], hashes["tokens"])
	}
}

func TestFilesRefused(t *testing.T) {
	text := tasktest.WriteFiles(t, "text")
	for _, c := range []struct {
		name, source, files, path string
		want                      string
	}{
		{"none", "text", "", "",
			"this run learns from files: say where they are on this machine, by setting Config.Files to text:FILE"},
		{"none of mnist", "mnist", "", "", "Config.Files to mnist:DIR"},
		{"another kind", "mnist", text, "", "this run's data is mnist:DIR, not "},
		{"no path", "text", "text:", "", "this run's data is text:FILE, not"},
		{"for digits", "digits", text, "", "this run's data.source is digits: it needs no files"},
		{"missing", "text", "text:/nowhere/at/all", "", "/nowhere/at/all"},
		{"missing, by the run file", "tokens", "", "/nowhere/at/all", "/nowhere/at/all"},
	} {
		t.Run(c.name, func(t *testing.T) {
			run := tasktest.OnFiles(c.source)
			if c.source == "digits" {
				run = tasktest.Small()
			}
			run.Data.Path = c.path
			_, err := shoal.Run(t.Context(), shoal.Config{RunFile: run, Files: c.files, Listen: loopback})
			if err == nil || !strings.Contains(err.Error(), c.want) || strings.Contains(err.Error(), "\n") {
				t.Errorf("error is %v, want %q", err, c.want)
			}
		})
	}
}

// If a file changes during a run, the run ends with an error that names the file.
func TestFileThatChangesInARun(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	files := tasktest.WriteFiles(t, "text")
	_, path, _ := strings.Cut(files, ":")
	run := tasktest.OnFiles("text")
	run.Train.Steps = 100000
	var change sync.Once
	_, err := shoal.Run(ctx, shoal.Config{RunFile: run, Files: files, Memory: 1 << 30, Cores: 1,
		Listen: loopback,
		Progress: func(shoal.Progress) {
			change.Do(func() {
				if err := os.WriteFile(path, []byte("another text"), 0o600); err != nil {
					t.Error(err)
				}
			})
		}})
	if !errors.Is(err, data.ErrChanged) || !strings.Contains(err.Error(), path) {
		t.Errorf("run ended with %v, want %v and %s", err, data.ErrChanged, path)
	}
}
