package cli

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"shoal"
	"shoal/internal/text"
)

func (a *app) checkCommand() *cobra.Command {
	var cfg shoal.Config
	var files []string
	var from, to int
	cmd := &cobra.Command{
		Use:        "check DIR",
		SuggestFor: []string{"replay", "audit", "verify"},
		Short:      "Compute a run again, and find the steps that were wrong",
		Long: "Compute the steps between a run's checkpoints again on this machine, and say\n" +
			"which of them are not what the run file gives. That takes as long as training\n" +
			"them alone. Without --from, the check begins at the start of the run. The exit\n" +
			"code is 1 if any step is wrong.",
		Example: "  shoal check kept/\n" +
			"  shoal check kept/ --from 400 --to 500 --data my-notes.txt",
		Args: takes(1, aCheckpointFolder),
		RunE: func(cmd *cobra.Command, args []string) error {
			cfg.Checkpoint, cfg.Files = args[0], strings.Join(files, "\n")
			cfg.Progress = a.checkProgress()
			cfg.OnNotice = func(line string) { fmt.Fprintln(a.stdout, withFlags(line)) }
			var wrong []shoal.Stretch
			err := shoal.Replay(cmd.Context(), cfg, from, to, func(s shoal.Stretch) {
				if to = s.To; s.Wrong != "" {
					wrong = append(wrong, s)
				}
				fmt.Fprintln(a.stdout, verdictOn(s))
			})
			switch {
			case err != nil:
				return err
			case len(wrong) > 0 && wrong[0].From == 0:
				return errors.New("the run went wrong before its first checkpoint: start it again")
			case len(wrong) > 0:
				return fmt.Errorf("the run went wrong after step %d: remove the later checkpoints, and continue with --resume",
					wrong[0].From)
			}
			_, err = fmt.Fprintf(a.stdout, "all right: the run file gives exactly %s\n", stepRange(from+1, to))
			return unlessGone(err)
		},
	}
	f := cmd.Flags()
	f.IntVar(&from, "from", 0, "`step` of the checkpoint to begin at (default: the start of the run)")
	f.IntVar(&to, "to", 0, "`step` of the checkpoint to end at (default: the newest)")
	f.StringArrayVar(&files, "data", nil, dataUsage)
	f.StringVar(&cfg.From, "parent", "", "`folder` or name of the model or adapter that the run started from, if any")
	f.StringVar(&cfg.Adapter, "adapter", "", "`folder` or name of that adapter, if --parent is its base (default: none)")
	f.IntVar(&cfg.Cores, "cores", 0, "`number` of cores to compute with (default: all)")
	f.StringVar(&cfg.Device, "device", "", deviceUsage)
	return cmd
}

// checkProgress returns a callback that says now and then how long the check will take.
func (a *app) checkProgress() func(shoal.Progress) {
	var told time.Duration
	first := -1
	return func(p shoal.Progress) {
		if first < 0 {
			first = p.Step - 1
		}
		if p.Elapsed-told < max(pipePause, told/10) || p.Step == p.Steps {
			return
		}
		told = p.Elapsed
		left := time.Duration(float64(p.Elapsed) * float64(p.Steps-p.Step) / float64(p.Step-first))
		fmt.Fprintf(a.stderr, "step %d/%d  %s left\n", p.Step, p.Steps, clock(left))
	}
}

func verdictOn(s shoal.Stretch) string {
	if s.Wrong == "" {
		return stepRange(s.From+1, s.To) + ": ok"
	}
	return fmt.Sprintf("%s: WRONG, first in %s: %s", stepRange(s.From+1, s.To), stepRange(s.First, s.Last),
		text.Line(s.Wrong))
}

func stepRange(first, last int) string {
	if first == last {
		return fmt.Sprint("step ", first)
	}
	return fmt.Sprintf("steps %d to %d", first, last)
}
