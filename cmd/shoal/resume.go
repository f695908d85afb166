package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"shoal"
	"shoal/internal/checkpoint"
	"shoal/internal/text"
	"shoal/runfile"
)

// stoppedRun is the newest checkpoint in a folder. dir is empty if there is none.
type stoppedRun struct {
	dir     string
	step    int
	runFile string
	same    bool // it has the settings of the run that was looked for, and not only its name
}

// findStopped looks for the checkpoints of a run: in given, or else in the folders here and beside the run's file, and
// in those that it would get by default.
func findStopped(run *shoal.RunFile, file, given string) (best stoppedRun) {
	dirs := []string{given}
	if given == "" {
		dirs = nil
		places := fallbackDirs()
		if beside := filepath.Dir(file); beside != "." {
			places = append(places, beside)
		}
		for _, place := range places {
			entries, _ := os.ReadDir(cmp.Or(place, "."))
			for _, e := range entries {
				if e.IsDir() && (place == "" || place == filepath.Dir(file) || namedByDefault(e.Name(), run)) {
					dirs = append(dirs, filepath.Join(place, e.Name()))
				}
			}
		}
	}
	for _, dir := range dirs {
		if _, err := os.Stat(filepath.Join(dir, "run.json")); err != nil && given == "" { // a listing might take long
			continue
		}
		found := stoppedRun{dir: dir, step: lastStep(dir), runFile: checkpoint.OwnerOf(dir).RunFile} // perhaps only a part
		saved, err := runfile.Parse([]byte(found.runFile))
		if c := newest(dir); c != nil {
			found.step, found.runFile = c.Step, c.RunFile
			saved, err = runfile.Parse([]byte(c.RunFile))
			saved.Name = c.Name
		}
		found.same = err == nil && slices.Equal(saved.Result(), run.Result())
		begun := found.step > 0 || found.same && given == "" && namedByDefault(dir, run) // by a process that was killed
		if begun && saved.Name == run.Name &&
			(found.same && !best.same || found.same == best.same && found.step > best.step) {
			best = found
		}
	}
	return best
}

// namedByDefault reports whether dir has a name that Shoal gives to the checkpoints of run.
func namedByDefault(dir string, run *shoal.RunFile) bool {
	return regexp.MustCompile(`^` + regexp.QuoteMeta(checkpointsName(run.Name)) + `(-[0-9]+)?$`).
		MatchString(filepath.Base(dir))
}

// tellAfresh warns a user who is about to start run from its first step although there is a checkpoint.
func (n *nodeFlags) tellAfresh(w io.Writer, run *shoal.RunFile, file string) {
	if n.child || lastStep(n.checkpoint) > 0 {
		return
	}
	found := findStopped(run, file, "")
	what, command := "this run", ""
	switch {
	case found.step == 0:
		return
	case found.same:
		command, _, _ = strings.Cut(n.resumeCommand(found.dir), "\n") // the same `train` would start afresh again
	default:
		what = "a run with this name and other settings"
		command = commandLine(append([]string{invoked(), "up", "--checkpoint", found.dir, "--resume"},
			inputFlags(new(cobra.Command), run, found.runFile)...)...)
	}
	fmt.Fprintf(w, "starting afresh, although %s has step %d of %s\n"+
		"to go on from there instead, press Ctrl-C and run: %s\n", text.Line(found.dir), found.step, what, command)
}

// checkResume catches a mistyped --checkpoint folder. It fails if dir is missing but the run's checkpoints are in a
// folder with a similar name, or in one with the same name next to the run file. Otherwise a missing folder is fine,
// because a script may pass --resume even on its first start.
func checkResume(dir, file string, run *shoal.RunFile) error {
	if _, err := os.Stat(dir); dir == "" || !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	dir = absolute(dir)
	name, parent := filepath.Base(dir), filepath.Dir(dir)
	likely := []string{filepath.Join(filepath.Dir(absolute(file)), name)}
	entries, _ := os.ReadDir(parent)
	for _, e := range entries {
		// Names that differ only in their digits belong to other runs.
		if e.IsDir() && text.Near(name, []string{e.Name()}, 2) != "" && withoutDigits(name) != withoutDigits(e.Name()) {
			likely = append(likely, filepath.Join(parent, e.Name()))
		}
	}
	for _, there := range likely {
		if c := newest(there); c != nil && c.Name == run.Name {
			return wrongInput{fmt.Errorf(
				"--resume: there is no folder %s, but %s has checkpoints of this run up to step %d: "+
					"use that one, or create the missing folder to start over", dir, there, c.Step)}
		}
	}
	return nil
}

func withoutDigits(s string) string {
	return strings.Map(func(r rune) rune {
		if r >= '0' && r <= '9' {
			return -1
		}
		return r
	}, s)
}
