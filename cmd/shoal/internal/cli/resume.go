package cli

import (
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"shoal"
	"shoal/cmd/shoal/internal/rundir"
	"shoal/internal/checkpoint"
	"shoal/internal/locate"
	"shoal/internal/text"
)

// tellAfresh warns a user who is about to start run from its first step although there is a checkpoint.
func (n *nodeFlags) tellAfresh(w io.Writer, run *shoal.RunFile, file string) {
	if n.child || rundir.Saved(n.checkpoint).Last() > 0 {
		return
	}
	found := rundir.Find(run, file, "")
	what, command := "this run", ""
	switch {
	case found.Step() == 0:
		return
	case found.Same:
		command, _, _ = strings.Cut(n.resumeCommand(found.Dir), "\n") // the same `train` would start afresh again
	default:
		what = "a run with this name and other settings"
		command = commandLine(append([]string{Invoked(), "up", "--checkpoint", found.Dir, "--resume"},
			inputFlags(new(cobra.Command), run, found.RunFile)...)...)
	}
	fmt.Fprintf(w, "starting afresh, although %s has step %d of %s\n"+
		"to go on from there instead, press Ctrl-C and run: %s\n", text.Line(found.Dir), found.Step(), what, command)
}

// resumeCommand returns a function that builds the command line for resuming from a checkpoint. A peer that joined, or
// that read the run file from stdin, has no run file on disk, so the function writes one next to the checkpoint.
func resumeCommand(cmd *cobra.Command, args []string, run *shoal.RunFile) func(dir string) string {
	return func(dir string) string {
		up, files := cmd, slices.Clone(args)
		if cmd.Name() == "join" {
			up = findUp(cmd)
		}
		var inputs []string
		if up != cmd || len(args) == 1 && args[0] == "-" {
			stored := checkpoint.OwnerOf(dir).RunFile
			if stored == "" {
				return resumeLine(cmd, up, nil, dir)
			}
			file, err := rundir.SaveRunFile(filepath.Join(dir, "run"), []byte(stored))
			if err != nil {
				return err.Error()
			}
			files, inputs = []string{file}, inputFlags(cmd, run, stored)
		}
		for i := range files {
			files[i] = rundir.Absolute(files[i])
		}
		if saved := rundir.Saved(dir); up.Name() == "up" && !cmd.Flags().Changed("peers") && saved.Whole() < saved.Last() {
			inputs = append(inputs, "--peers", "2") // it waits for more if files are missing still
		}
		return resumeLine(cmd, up, append(files, inputs...), dir)
	}
}

// inputFlags returns flags for the paths that a checkpoint's run file leaves out, unless cmd has these flags. run is
// nil for a peer that joined. It knows no paths, so it resumes from its cache, or else gets placeholders to fill in.
func inputFlags(cmd *cobra.Command, run *shoal.RunFile, stored string) (flags []string) {
	saved, _ := shoal.ParseRunFile([]byte(stored)) // resuming reports any error
	base, data := "PATH-TO-THE-MODEL", []string{"PATH-TO-THE-DATA"}
	if run != nil {
		base, data = locate.Name(rundir.Absolute(run.Model.From)), run.Data.Paths()
		for i := range data {
			data[i] = rundir.Absolute(data[i])
		}
	} else if cache, _ := cmd.Flags().GetString("cache"); cache != "none" {
		return nil
	}
	if saved.LoRA.On() && base != "" && !cmd.Flags().Changed("from") {
		if flags = []string{"--from", base}; run != nil && run.LoRA.From != "" && !cmd.Flags().Changed("adapter") {
			flags = append(flags, "--adapter", locate.Name(rundir.Absolute(run.LoRA.From)))
		}
	}
	if saved.Data.Files() && !cmd.Flags().Changed("data") {
		for _, path := range data {
			flags = append(flags, "--data", saved.Data.Source+":"+path)
		}
	}
	return flags
}

// folderToGoOn returns the folder in which a stopped run goes on. A backup is copied first, and w is told so.
func folderToGoOn(w io.Writer, found rundir.Stopped, run *shoal.RunFile) (dir string, err error) {
	if !found.Copy || found.InUse != nil { // the run says who is using it
		return found.Dir, nil
	}
	if dir, err = rundir.Adopt(found.Dir, run); err == nil {
		fmt.Fprintf(w, "copied      %s to %s, and the original stays as it is\n", text.Line(found.Dir), text.Line(dir))
	}
	return dir, err
}
