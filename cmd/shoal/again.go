package main

import (
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"shoal/runfile"
)

// plain are the characters that mean nothing to a shell, beside letters and digits beyond ASCII.
const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_./:=,+@%"

// invoked is how the user calls this program.
func invoked() string {
	if strings.Contains(filepath.ToSlash(os.Args[0]), "/go-build") {
		return "go run shoal/cmd/shoal" // from any folder of the module
	}
	return quote(os.Args[0])
}

// invokedAnywhere is invoked for a command that may be pasted in another folder.
func invokedAnywhere() string {
	if name := os.Args[0]; name != filepath.Base(name) && !filepath.IsAbs(name) && invoked() == quote(name) {
		return quote(absolute(name))
	}
	return invoked()
}

// absolute is a path that is the same from any folder.
func absolute(path string) string {
	if abs, err := filepath.Abs(path); err == nil && path != "" {
		return abs
	}
	return path
}

// fromAnywhere makes a flag's value one that means the same in any folder.
func fromAnywhere(flag, value string) string {
	switch {
	case !slices.Contains(pathFlags, flag) || value == noOut:
		return value
	case flag != "data":
		return absolute(value)
	}
	switch source, path := runfile.CutSource(value); {
	case path == "":
		return value
	case source == "":
		return absolute(path)
	default:
		return source + ":" + absolute(path)
	}
}

// commandLine joins words so that they can be pasted into a shell. The first one is a program as invoked has it.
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

// onlyOnce are flags that are of no use to the command that goes on: they name what it gets anew, or faults that have
// happened.
var onlyOnce = []string{"checkpoint", "resume", "kill", "stop", "leave", "join", "plan"}

// again is the command that goes on from the checkpoint in dir, with the run file and the flags that this one had, in
// whatever folder it is pasted. Flags that to doesn't have are left out: it is cmd, or another command that goes on in
// its place.
func again(cmd, to *cobra.Command, args []string, dir string) string {
	words := append([]string{invokedAnywhere(), to.Name()}, args...)
	f := cmd.Flags()
	f.SortFlags = false // as the user gave them
	f.Visit(func(f *pflag.Flag) {
		if f.Hidden || to.Flags().Lookup(f.Name) == nil && to.InheritedFlags().Lookup(f.Name) == nil || slices.Contains(onlyOnce, f.Name) {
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
	return commandLine(append(words, "--checkpoint", absolute(dir), "--resume")...)
}
