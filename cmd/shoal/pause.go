package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"shoal"
	"shoal/internal/durable"
	"shoal/internal/text"
)

const (
	pausing    = "stopping: saving a checkpoint first (press Ctrl-C again to quit without saving)"
	allPausing = "the other peers are stopping too, so each saves its part of a checkpoint; " +
		"to resume, all parts must be in one folder"
	allSitesPausing = "the other sites are stopping too, so each saves a whole checkpoint; any of them can resume the run"
)

// pausable makes the last peer of a run save a checkpoint when it is interrupted. If other peers remain, they take over
// instead; if all stop at once, all save. If there is nowhere to save, training continues. Pass the returned context to
// shoal.Run.
func pausable(ctx context.Context, cfg *shoal.Config, obs *observers,
	notice func(string)) (running context.Context, end func()) {
	running, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	var saving atomic.Bool
	live, progress, dir := &obs.live, cfg.Progress, cfg.Checkpoint
	cfg.Progress = func(p shoal.Progress) {
		if saving.Load() {
			extendDeadline(ctx)
		}
		progress(p)
	}
	var folders pauseFolders
	cfg.OnDeserted = func() []string {
		saving.Store(true)
		extendDeadline(ctx)
		status := live.Load().Status()
		if status.Islands == nil {
			notice(allPausing)
		} else {
			notice(allSitesPausing)
		}
		folders.find(dir, status.Name, live.Load().CheckPause)
		return folders.list
	}
	decided := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(decided)
		l := live.Load()
		if l == nil || !l.Last() && l.Status().Stuck == "" {
			cancel(context.Cause(ctx))
			return
		}
		saving.Store(true)
		extendDeadline(ctx)
		if folders.find(dir, l.Status().Name, l.CheckPause); len(folders.list) == 0 && l.Status().Step > 0 {
			notice(folders.none())
			go keepAlive(ctx, running)
			return
		}
		switch {
		case l.Last():
			notice(pausing)
		case !recoverAlone(ctx, l, dir, notice):
			cancel(context.Cause(ctx))
			return
		}
		l.Pause(folders.list...)
	})
	return running, func() {
		if !stop() {
			<-decided
		}
		cancel(nil)
		folders.tidy()
	}
}

// keepAlive keeps an interrupted process alive until its run ends, however long a step takes.
func keepAlive(ctx, running context.Context) {
	t := time.NewTicker(savePatience / 4)
	defer t.Stop()
	for running.Err() == nil {
		extendDeadline(ctx)
		select {
		case <-t.C:
		case <-running.Done():
		}
	}
}

// pauseFolders holds the candidate folders for the checkpoint of a stopped run.
type pauseFolders struct {
	list []string // in order of preference
	new  []string // the folders in list that find created
	err  error    // the first reason why a folder was rejected
}

// find collects folders with enough space: the --checkpoint folder, if given, then a new one in each of the
// fallbackDirs.
func (p *pauseFolders) find(given, run string, fits func(dir string) error) {
	if given != "" {
		if p.err = fits(given); p.err == nil {
			p.list = append(p.list, given)
		}
	}
	for _, place := range fallbackDirs() {
		dir, err := durable.NewFolder(filepath.Join(place, folderName(run)+"-checkpoint"))
		if err == nil {
			if err = fits(dir); err != nil {
				os.Remove(dir)
			}
		}
		if err != nil {
			p.err = cmp.Or(p.err, err)
			continue
		}
		p.list, p.new = append(p.list, dir), append(p.new, dir)
	}
}

// none returns the notice for the case that no folder was found.
func (p *pauseFolders) none() string {
	return fmt.Sprintf("nothing can be saved now, so training continues: %v. Press Ctrl-C again to quit without saving",
		p.err)
}

// tidy removes the new folders that got no checkpoint.
func (p *pauseFolders) tidy() {
	for _, dir := range p.new {
		if list, err := shoal.Checkpoints(dir); err == nil && len(list) == 0 {
			os.RemoveAll(dir)
		}
	}
}

// recoverAlone recovers a stuck run so that l becomes its last peer, and reports whether that worked. It works only if
// l holds the whole model. Otherwise it tells the user about the newest checkpoint.
func recoverAlone(ctx context.Context, l *shoal.Live, checkpoints string, notice func(string)) bool {
	if l.Status().Stuck == "" {
		return false
	}
	notice("stopping: the others don't answer, so saving a checkpoint here (press Ctrl-C again to quit without saving)")
	limited, end := context.WithTimeout(context.WithoutCancel(ctx), recoverWait)
	defer end()
	err := l.Recover(limited)
	look := time.NewTicker(100 * time.Millisecond)
	defer look.Stop()
	for err == nil && !l.Last() {
		select {
		case <-look.C:
		case <-limited.Done():
			err = limited.Err()
		}
	}
	if err == nil {
		return true
	}
	text := fmt.Sprintf("this peer can't save a checkpoint on its own: %v", err)
	if c := newest(checkpoints); c != nil {
		text += fmt.Sprintf("; the newest checkpoint is from step %d, in %s", c.Step, checkpoints)
	}
	notice(text)
	return false
}

// recoverWait is how long the others may take to answer before this peer saves what it holds.
const recoverWait = 15 * time.Second

// newest returns the newest usable checkpoint in dir, or nil.
func newest(dir string) *shoal.Checkpoint {
	list, _ := shoal.Checkpoints(dir)
	list = slices.DeleteFunc(list, func(c shoal.Checkpoint) bool { return c.Err != nil })
	if len(list) == 0 {
		return nil
	}
	return &list[len(list)-1]
}

// paused describes where an interrupted run was saved and how to resume it.
type paused struct {
	*shoal.PausedError
	checkpoint string // the --checkpoint folder
	report     string // the report's folder, or empty
	again      func(dir string) string
}

func (p paused) tell(w io.Writer) {
	switch {
	case p.Step == 0:
		fmt.Fprintln(w, "stopped before the first step: there was nothing to save")
		return
	case p.Dir == "" && p.Err == nil:
		fmt.Fprintf(w, "the other peers have saved step %d of %d\n", p.Step, p.Steps)
		return
	case p.Dir == "":
		fmt.Fprintf(w, "step %d of %d could not be saved: %s\n", p.Step, p.Steps, text.Line(p.Err.Error()))
		c := newest(p.checkpoint)
		if c == nil {
			fmt.Fprintln(w, "there is no checkpoint to resume from")
			return
		}
		fmt.Fprintf(w, "the newest checkpoint is from step %d, in %s\n", c.Step, p.checkpoint)
		p.Dir = p.checkpoint
	default:
		fmt.Fprintf(w, "saved       step %d of %d, in %s\n", p.Step, p.Steps, p.Dir)
	}
	if p.report != "" {
		fmt.Fprintf(w, "report      %s\n", filepath.Join(p.report, "report.html"))
	}
	fmt.Fprintf(w, "to resume   %s\n", p.again(p.Dir))
}

// endPaused writes a paused run's report and prints how to resume. r is nil if no step was committed.
func (a *app) endPaused(p paused, r *shoal.Report, asJSON bool) error {
	var failed error
	if r != nil && p.report != "" {
		failed = r.Write(p.report)
	}
	if r == nil || failed != nil {
		p.report = ""
	}
	if r != nil && asJSON {
		text, err := r.JSON()
		if err == nil {
			_, err = a.stdout.Write(text)
		}
		failed = errors.Join(failed, unlessGone(err))
	}
	p.tell(a.progressTo(asJSON))
	if failed != nil {
		fmt.Fprintf(a.stderr, "shoal: %s\n", text.Line(failed.Error()))
	}
	return p.PausedError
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
			c := newest(dir)
			if c == nil {
				return resumeLine(cmd, up, nil, dir)
			}
			files = []string{filepath.Join(dir, "run.yaml")}
			if err := durable.Write(files[0], []byte(c.RunFile), 0o666); err != nil {
				return err.Error()
			}
			inputs = inputFlags(cmd, run, c.RunFile)
		}
		for i := range files {
			files[i] = absolute(files[i])
		}
		return resumeLine(cmd, up, append(files, inputs...), dir)
	}
}

// inputFlags returns flags for the paths that a checkpoint's run file leaves out, unless cmd has these flags. run is
// nil for a peer that joined. It knows no paths, so its user gets placeholders to fill in.
func inputFlags(cmd *cobra.Command, run *shoal.RunFile, stored string) (flags []string) {
	saved, _ := shoal.ParseRunFile([]byte(stored)) // resuming reports any error
	base, data := "PATH-TO-THE-MODEL", []string{"PATH-TO-THE-DATA"}
	if run != nil {
		base, data = absolute(run.Model.From), run.Data.Paths()
		for i := range data {
			data[i] = absolute(data[i])
		}
	}
	if saved.LoRA.On() && !cmd.Flags().Changed("from") {
		flags = []string{"--from", base}
	}
	if saved.Data.Files() && !cmd.Flags().Changed("data") {
		for _, path := range data {
			flags = append(flags, "--data", saved.Data.Source+":"+path)
		}
	}
	return flags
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
