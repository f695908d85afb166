package cli

import (
	"bytes"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

func helpOf(t *testing.T, cmd *cobra.Command) string {
	t.Helper()
	var stdout, stderr bytes.Buffer
	args := append(strings.Fields(cmd.CommandPath())[1:], "--help")
	if code := Run(t.Context(), args, strings.NewReader(""), &stdout, &stderr); code != exitOK || stderr.Len() > 0 {
		t.Fatalf("%q: exit code %d, stderr %q", args, code, stderr.String())
	}
	return stdout.String()
}

func eachCommand(cmd *cobra.Command, visit func(*cobra.Command)) {
	visit(cmd)
	for _, c := range cmd.Commands() {
		eachCommand(c, visit)
	}
}

// Each command's help fits a terminal, and lists each of its flags and commands once, unless they are hidden.
func TestHelpIsComplete(t *testing.T) {
	eachCommand((&app{}).root(), func(cmd *cobra.Command) {
		help := helpOf(t, cmd)
		listed := func(entry string, hidden bool) {
			if n := len(regexp.MustCompile("(?m)^"+entry+" ").FindAllString(help, -1)); hidden && n > 0 || !hidden && n != 1 {
				t.Errorf("%s lists %q %d times:\n%s", cmd.CommandPath(), entry, n, help)
			}
		}
		for _, flags := range []*pflag.FlagSet{cmd.LocalFlags(), cmd.InheritedFlags()} {
			flags.VisitAll(func(f *pflag.Flag) { listed("  ... --"+f.Name, f.Hidden) })
		}
		for _, c := range cmd.Commands() {
			listed("  "+c.Name(), c.Hidden || c.Name() == "help") // the last line names it
		}
		for line := range strings.SplitSeq(help, "\n") {
			if len(line) > helpWidth {
				t.Errorf("%s has a line of %d columns: %q", cmd.CommandPath(), len(line), line)
			}
		}
		if _, rest, ok := strings.Cut(help, "\nFlags:\n"); ok && strings.Contains(help, "\nGeneral:\n") {
			t.Errorf("add these flags of %s to flagGroups:\n%s", cmd.CommandPath(), rest)
		}
	})
}

func TestHelpBeginsWithTrain(t *testing.T) {
	help := helpOf(t, (&app{}).root())
	if !strings.Contains(help, "\n  shoal COMMAND\n\nTrain:\n  train ") {
		t.Errorf("train is not the first command:\n%s", help)
	}
	if _, rest, ok := strings.Cut(help, "\nCommands:\n"); ok {
		t.Errorf("add these commands to commandGroups:\n%s", rest)
	}
}
