package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// pathFlags are the flags that name files or folders, in every command.
var pathFlags = []string{
	"adapter", "cache", "checkpoint", "data", "dist", "from", "heir", "identity", "out", "parent", "plan", "profile",
	"report", "run", "tensorboard", "token-file",
}

// takesPath reports whether f is one of the pathFlags. In `shoal check`, --from is a step.
func takesPath(f *pflag.Flag) bool {
	return slices.Contains(pathFlags, f.Name) && f.Value.Type() != "int"
}

// tilde matches a leading ~ in a path, with an optional source prefix as in --data.
var tilde = regexp.MustCompile(`^([a-z0-9]+:)?~([/\\]|$)`)

// expandHome expands a leading ~ to the user's home folder. Shells don't expand it in --out=~/model or
// text:~/corpus.txt.
func expandHome(path string) (string, error) {
	at := tilde.FindStringSubmatch(path)
	if at == nil || at[2] == `\` && filepath.Separator == '/' {
		return path, nil
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return "", wrongInput{fmt.Errorf("%s: can't find the home folder: %w", path, err)}
	}
	return at[1] + filepath.Join(home, path[len(at[1])+1:]), nil
}

// expandHomeInPaths applies expandHome to a command's arguments and path flags.
func expandHomeInPaths(cmd *cobra.Command, args []string) (err error) {
	change := func(path string) string {
		changed, wrong := expandHome(path)
		if wrong != nil {
			err = wrong
		}
		return changed
	}
	for i := range args {
		args[i] = change(args[i])
	}
	cmd.Flags().Visit(func(f *pflag.Flag) {
		if !takesPath(f) {
			return
		}
		var wrong error
		if several, ok := f.Value.(pflag.SliceValue); ok {
			list := several.GetSlice()
			for i := range list {
				list[i] = change(list[i])
			}
			wrong = several.Replace(list)
		} else {
			wrong = f.Value.Set(change(f.Value.String()))
		}
		if err == nil {
			err = wrong
		}
	})
	return err
}
