package cli

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"shoal/cmd/shoal/internal/localapi"
)

// answerTime is how long a local process may take to report its status.
const answerTime = 5 * time.Second

// selector selects a local process by --pid or run id.
type selector struct{ pid int }

func (c *selector) add(cmd *cobra.Command) {
	cmd.Flags().IntVar(&c.pid, "pid", 0, "process `id`, to choose among several local peers")
	cmd.Args = func(cmd *cobra.Command, args []string) error { return takes(min(len(args), 1), "")(cmd, args) }
}

// find returns the matching processes. It fails if there are none.
func (c *selector) find(args []string) ([]localapi.Process, error) {
	list, err := localapi.List()
	if err != nil {
		return nil, err
	}
	return localapi.Pick(list, c.pid, strings.Join(args, ""))
}

// findRun returns one of the matching processes, which must all be in the same run.
func (c *selector) findRun(args []string) (*localapi.Process, error) {
	list, err := c.find(args)
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(list, func(p localapi.Process) bool { return p.RunID != list[0].RunID }) {
		return nil, severalError(list)
	}
	return &list[0], nil
}

func (a *app) statusCommand() *cobra.Command {
	var c selector
	var asJSON bool
	cmd := &cobra.Command{
		Use:        "status [RUN-ID]",
		SuggestFor: []string{"list", "ls", "ps", "watch", "progress"},
		Short:      "Show the status of a run on this machine",
		Long: "Show the run that one of your processes on this machine has joined: its members,\n" +
			"what each owns and backs up, how many can die at once without stopping it, what\n" +
			"it is waiting for, and recent faults. On islands, it shows the round and the\n" +
			"devices. If there are several processes, they are listed. Choose one with --pid\n" +
			"or with the first characters of its run id.",
		Example: "  shoal status\n" +
			"  shoal status 5f0c\n" +
			"  shoal status --pid 4242 --json",
		RunE: func(cmd *cobra.Command, args []string) error {
			list, err := c.find(args)
			if err != nil {
				return err
			}
			if len(list) > 1 {
				return a.printProcesses(list, asJSON)
			}
			ctx, cancel := context.WithTimeout(cmd.Context(), answerTime)
			defer cancel()
			st, err := list[0].Status(ctx)
			if err != nil {
				return err
			}
			if !asJSON {
				return unlessGone(st.Write(a.stdout))
			}
			return unlessGone(a.printJSON(st))
		},
	}
	c.add(cmd)
	cmd.Flags().BoolVar(&asJSON, "json", false, "print one JSON object; docs/reference/status.md describes its fields")
	return cmd
}

// printProcesses prints the processes that the user must choose from.
func (a *app) printProcesses(list []localapi.Process, asJSON bool) error {
	if asJSON {
		return severalError(list)
	}
	var b bytes.Buffer
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "pid\trun\tname\tsince")
	for _, p := range list {
		fmt.Fprintf(w, "%d\t%.16s\t%.40s\t%s\n", p.PID, p.RunID, p.Name, p.Started.Local().Format(time.DateTime))
	}
	w.Flush()
	fmt.Fprintf(&b, "\n%d processes are in a run: `shoal status --pid %d` shows one of them\n", len(list), list[0].PID)
	_, err := a.stdout.Write(b.Bytes())
	return unlessGone(err)
}

// severalError returns an error that asks the user to choose a process.
func severalError(list []localapi.Process) error {
	const most = 8
	var pids []string
	for _, p := range list[:min(len(list), most)] {
		pids = append(pids, fmt.Sprint(p.PID))
	}
	if len(list) > most {
		pids = append(pids, "...")
	}
	return wrongInput{fmt.Errorf("%d processes are in a run, choose one with --pid: %s; `shoal status` lists them",
		len(list), strings.Join(pids, ", "))}
}
