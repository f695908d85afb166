package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"
)

const releases = "../../e2e/testdata/release-"

// Every command and flag of every release is still there.
func TestReleasesFlags(t *testing.T) {
	root := (&app{}).root()
	root.InitDefaultCompletionCmd()
	for _, release := range []string{releases + "1", releases + "2", releases + "3"} {
		text, err := os.ReadFile(filepath.Join(release, "flags.txt"))
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(text)) {
			command, flag, ok := strings.Cut(strings.TrimSpace(line), "--")
			cmd, rest, err := root.Find(strings.Fields(command))
			if !ok || err != nil || len(rest) > 0 {
				t.Errorf("%s: %q: no such command (%v)", release, line, err)
			} else if !hasFlag(cmd, flag) {
				t.Errorf("%s: shoal %shas no --%s", release, command, flag)
			}
		}
	}
}

func hasFlag(cmd *cobra.Command, name string) bool {
	cmd.InitDefaultHelpFlag()
	return cmd.Flag(name) != nil
}
