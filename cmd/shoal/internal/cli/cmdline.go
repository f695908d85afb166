package cli

import (
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"unicode"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"shoal/cmd/shoal/internal/rundir"
	"shoal/internal/locate"
	"shoal/runfile"
)

// plain lists the ASCII characters that need no quoting in a shell.
const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_./:=,+@%"

// Invoked returns the command that the user typed to start this program.
func Invoked() string {
	if strings.Contains(filepath.ToSlash(os.Args[0]), "/go-build") {
		return "go run shoal/cmd/shoal" // from any folder of the module
	}
	return quote(os.Args[0])
}

// invokedAnywhere is like Invoked, but its result works from any folder.
func invokedAnywhere() string {
	if name := os.Args[0]; name != filepath.Base(name) && !filepath.IsAbs(name) && Invoked() == quote(name) {
		return quote(rundir.Absolute(name))
	}
	return Invoked()
}

// fromAnywhere makes the path in a flag's value absolute. It leaves other values unchanged.
func fromAnywhere(flag, value string) string {
	switch {
	case !slices.Contains(pathFlags, flag) || value == rundir.NoOut:
		return value
	case slices.Contains([]string{"from", "adapter", "parent"}, flag) && locate.IsName(value):
		return value
	case flag != "data":
		return rundir.Absolute(value)
	}
	switch source, path := runfile.CutSource(value); {
	case path == "":
		return value
	case source == "":
		return rundir.Absolute(path)
	default:
		return source + ":" + rundir.Absolute(path)
	}
}

// commandLine joins words into a line for a shell. The first word comes from Invoked and is already quoted.
func commandLine(words ...string) string {
	line := slices.Clone(words)
	for i := range line[1:] {
		line[i+1] = quote(line[i+1])
	}
	return strings.Join(line, " ")
}

func quote(word string) string {
	special := func(r rune) bool { return r < 0x80 && !strings.ContainsRune(plain, r) }
	switch {
	case strings.ContainsFunc(word, unicode.IsControl):
		return quoteControls(word)
	case word != "" && !strings.ContainsFunc(word, special):
		return word
	case runtime.GOOS == "windows":
		if !strings.ContainsAny(word, " &|<>^()\"'%!;`$*?{}[]#~") && word != "" { // a path with backslashes
			return word
		}
		return `"` + strings.ReplaceAll(word, `"`, `\"`) + `"`
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

// quoteControls spells out a word's control characters, which a terminal would obey. Windows has no way to.
func quoteControls(word string) string {
	var b strings.Builder
	for _, r := range word {
		switch {
		case runtime.GOOS == "windows" && unicode.IsControl(r):
			b.WriteByte(' ')
		case runtime.GOOS != "windows" && (unicode.IsControl(r) || r == '\'' || r == '\\'):
			for _, c := range []byte(string(r)) {
				fmt.Fprintf(&b, `\%03o`, c)
			}
		default:
			b.WriteRune(r)
		}
	}
	if runtime.GOOS == "windows" {
		return quote(b.String())
	}
	return "$'" + b.String() + "'"
}

// onlyOnce lists the flags that resumeLine does not copy. It sets some itself, and the rest apply to the first start
// only.
var onlyOnce = []string{"checkpoint", "resume", "kill", "stop", "leave", "join", "plan", "new-links"}

// resumeLine returns a command line that resumes from the checkpoint in dir and works from any folder. The parameter
// `to` is the command to run, and may be cmd itself. The line includes args and any of cmd's flags that `to` accepts.
func resumeLine(cmd, to *cobra.Command, args []string, dir string) string {
	words := append([]string{invokedAnywhere(), to.Name()}, args...)
	f := cmd.Flags()
	f.SortFlags = false // keep the user's order
	f.Visit(func(f *pflag.Flag) {
		if f.Hidden || to.Flags().Lookup(f.Name) == nil && to.InheritedFlags().Lookup(f.Name) == nil ||
			slices.Contains(onlyOnce, f.Name) {
			return
		}
		name := "--" + f.Name
		switch v := f.Value.(type) {
		case pflag.SliceValue:
			if f.Value.Type() == "intSlice" {
				words = append(words, name, strings.Join(v.GetSlice(), ","))
				return
			}
			for _, one := range v.GetSlice() {
				words = append(words, name, fromAnywhere(f.Name, one))
			}
		default:
			if f.Value.Type() == "bool" {
				words = append(words, name+"="+v.String())
				if v.String() == "true" {
					words[len(words)-1] = name
				}
				return
			}
			words = append(words, name, fromAnywhere(f.Name, v.String()))
		}
	})
	words = append(words, "--checkpoint", rundir.Absolute(dir))
	if to.Flags().Lookup("resume") != nil { // `shoal run` resumes by itself
		words = append(words, "--resume")
	}
	return commandLine(words...)
}
