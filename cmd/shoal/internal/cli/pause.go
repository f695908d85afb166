package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"

	"shoal"
	"shoal/cmd/shoal/internal/rundir"
	"shoal/internal/text"
)

const (
	pausing = "stopping: saving a checkpoint first (press Ctrl-C again to quit without saving)"
	leaving = "stopping only this peer; `shoal pause` stops a run for everybody"
)

func (a *app) pauseCommand() *cobra.Command {
	var c selector
	cmd := &cobra.Command{
		Use:        "pause [RUN-ID]",
		SuggestFor: []string{"stop", "halt", "suspend", "down"},
		Short:      "Stop a run for everybody, with a checkpoint to go on from",
		Long: "Stop a run on all its peers. They drop the current step, save a checkpoint and\n" +
			"exit, and the peer that started the run prints how to go on. Run this on any\n" +
			"member's machine; on islands, on a site's.",
		Example: "  shoal pause\n" +
			"  shoal pause --pid 4242",
		RunE: func(cmd *cobra.Command, args []string) error {
			p, err := c.findRun(args)
			if err != nil {
				return err
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), answerTime)
			defer cancel()
			st, err := p.Pause(ctx)
			if err != nil {
				return fmt.Errorf("not paused: %w", err)
			}
			_, err = fmt.Fprintf(a.stdout, "pausing %s after step %d of %d: each peer says when it has saved, and where\n",
				text.Line(st.Name), st.Step, st.Steps)
			return unlessGone(err)
		},
	}
	c.add(cmd)
	return cmd
}

// pausable decides what an interrupt does. The last daemon of a run pauses it, or trains on if there is nowhere to
// save. Any other peer leaves, or with forAll pauses the run too. Pass the returned context to shoal.Run.
func pausable(ctx context.Context, cfg *shoal.Config, obs *observers, spare *rundir.SpareCheckpoints, forAll bool) (
	running context.Context, end func()) {
	running, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	progress, notice, given := cfg.Progress, cfg.OnNotice, cfg.Checkpoint
	cfg.Progress = func(p shoal.Progress) {
		if ctx.Err() != nil {
			extendDeadline(ctx)
		}
		progress(p)
	}
	var folders rundir.PauseFolders
	decided := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(decided)
		l := obs.live.Load()
		if l == nil || l.CanPause() != nil {
			cancel(context.Cause(ctx))
			return
		}
		extendDeadline(ctx)
		switch st := l.Status(); {
		case l.Last() || st.Stuck != "" && len(st.Members) <= 2: // there is nobody to train on
			if folders.Find(cmp.Or(given, spare.Visible()), st.Name, l.CheckPause); len(folders.List) == 0 && l.Last() &&
				st.Step > 0 {
				notice(folders.None())
				go keepAlive(ctx, running)
				return
			}
			fallthrough
		case forAll:
			notice(pausing)
			l.Pause(folders.List...)
		case cfg.Cluster == nil:
			notice(leaving)
		}
		cancel(context.Cause(ctx))
	})
	return running, func() {
		if !stop() {
			<-decided
		}
		cancel(nil)
		folders.Tidy()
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

// paused describes where an interrupted run was saved and how to resume it.
type paused struct {
	*shoal.PausedError
	checkpoint string // the folder of earlier checkpoints, or empty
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
		c := rundir.Newest(p.checkpoint)
		if c == nil {
			fmt.Fprintln(w, "nothing was saved, so there is no checkpoint to resume from here")
			return
		}
		fmt.Fprintf(w, "the newest checkpoint is from step %d, in %s\n", c.Step, p.checkpoint)
		p.Dir = p.checkpoint
	case p.Part:
		fmt.Fprintf(w, "saved       a part of step %d of %d, in %s\n", p.Step, p.Steps, p.Dir)
		fmt.Fprintln(w, "            other peers have the rest, and bring it when they join again")
	default:
		fmt.Fprintf(w, "saved       step %d of %d, in %s\n", p.Step, p.Steps, p.Dir)
	}
	if p.Left {
		fmt.Fprintln(w, "            the others may be training on: resume from here only if they have stopped")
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
		failed = a.writeReport(r, p.report, asJSON)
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
