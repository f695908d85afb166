package cli

import (
	"errors"
	"slices"
	"testing"

	"github.com/spf13/cobra"

	"shoal"
	"shoal/runfile"
)

// A checkpoint has neither the base nor the data, so without a cache the command to resume must name both.
func TestResumeNamesBaseAndData(t *testing.T) {
	run, err := shoal.ParseRunFile(loraRun(t))
	if err := errors.Join(err, makePathsAbsolute(&run)); err != nil {
		t.Fatal(err)
	}
	stored := string(runfile.Marshal(run.WithoutPaths()))
	cmd := new(cobra.Command)
	cmd.Flags().String("cache", "none", "")
	for known, want := range map[*shoal.RunFile][]string{
		&run: {"--from", run.Model.From, "--data", "chat:" + run.Data.Path},
		nil:  {"--from", "PATH-TO-THE-MODEL", "--data", "chat:PATH-TO-THE-DATA"},
	} {
		if got := inputFlags(cmd, known, stored); !slices.Equal(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
