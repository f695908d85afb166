package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"shoal/cmd/shoal/internal/localapi"
	"shoal/internal/text"
	"shoal/status"
)

// recoverTime limits a recovery, which has to ask the other peers what they hold.
const recoverTime = time.Minute

func (a *app) recoverCommand() *cobra.Command {
	var c selector
	var yes bool
	cmd := &cobra.Command{
		Use:   "recover [RUN-ID]",
		Short: "Continue a stuck run without members that are gone for good",
		Long: "Continue a run after more than half of its voters are gone for good. Run this on\n" +
			"the machine of a surviving peer. You don't need it for voters that are only\n" +
			"suspended, asleep or disconnected: they resume when they come back. Never\n" +
			"recover on both sides of a network partition, or the run splits in two.",
		Example: "  shoal recover\n" +
			"  shoal recover --pid 4242 --yes",
		RunE: func(cmd *cobra.Command, args []string) error {
			list, err := c.find(args)
			if err != nil {
				return err
			}
			if len(list) > 1 {
				return severalError(list)
			}
			return a.recover(cmd.Context(), &list[0], yes)
		},
	}
	c.add(cmd)
	cmd.Flags().BoolVar(&yes, "yes", false, "don't ask for confirmation")
	return cmd
}

// recover asks the user to confirm, then tells process p to recover its run.
func (a *app) recover(ctx context.Context, p *localapi.Process, yes bool) error {
	asking, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	st, err := p.Status(asking)
	if err != nil {
		return err
	}
	if st.Stuck == "" {
		return errors.New("the run is not stuck, there is nothing to recover: see `shoal status`")
	}
	if _, err := io.WriteString(a.stdout, recoveryPlan(&st)); err != nil {
		return unlessGone(err)
	}
	if !yes {
		if err := a.confirm(ctx); err != nil {
			return err
		}
	}
	recovering, cancel := context.WithTimeout(ctx, recoverTime)
	defer cancel()
	if st, err = p.Recover(recovering); err != nil {
		return fmt.Errorf("not recovered: %w", err)
	}
	n := st.InView()
	_, err = fmt.Fprintf(a.stdout, "the run continues with %s, in generation %d of its log\n",
		counted(n, "peer"), st.Generation)
	return unlessGone(err)
}

// recoveryPlan describes what a recovery will do.
func recoveryPlan(st *status.Status) string {
	return fmt.Sprintf("The run %s is stuck after step %d of %d:\n  %s\n"+
		"Recovery continues from that step, or from the checkpoint if one is named above.\n"+
		"It starts generation %d of the log with the members that this peer can reach.\n"+
		"Missing members are dropped, and join as newcomers if they come back. Don't\n"+
		"recover if the others may still be training somewhere: voters that are asleep or\n"+
		"disconnected resume on their own.\n",
		text.Line(st.Name), st.Step, st.Steps, text.Line(st.Stuck), st.Generation+1)
}

// confirm asks the user to confirm. It fails if stdin is not a terminal.
func (a *app) confirm(ctx context.Context) error {
	if !interactive(a.stdin) {
		return wrongInput{errors.New("can't ask for confirmation without a terminal: pass --yes to recover")}
	}
	fmt.Fprint(a.stdout, "Recover? [y/N] ")
	answer := make(chan string, 1)
	go func() { // runs until a line arrives or the process exits
		line, _ := bufio.NewReader(io.LimitReader(a.stdin, 64)).ReadString('\n')
		answer <- line
	}()
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case line := <-answer:
		if agreed(line) {
			return nil
		}
		return errors.New("nothing was done")
	}
}

// interactive reports whether r is a character device, such as a terminal.
func interactive(r io.Reader) bool {
	f, ok := r.(interface{ Stat() (fs.FileInfo, error) })
	if !ok {
		return false
	}
	info, err := f.Stat()
	return err == nil && info.Mode()&fs.ModeCharDevice != 0
}

func agreed(line string) bool {
	switch strings.ToLower(strings.TrimSpace(line)) {
	case "y", "yes":
		return true
	}
	return false
}
