package cli

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"shoal/cmd/shoal/internal/localapi"
	"shoal/swarm"
)

func (a *app) readmitCommand() *cobra.Command {
	var c selector
	cmd := &cobra.Command{
		Use:        "readmit PEER",
		SuggestFor: []string{"unban", "allow", "pardon", "lift"},
		Short:      "Let a banned peer join the run again",
		Long: "Lift the ban on a peer that was removed for sending bad data, or put out of a\n" +
			"run on islands. Run this on any member's machine; on islands, on a site's. PEER\n" +
			"is the peer's id, or the short form that `shoal status` shows. The peer can then\n" +
			"join like any newcomer.",
		Example: "  shoal readmit s4mi2gPk\n" +
			"  shoal readmit s4mi2gPk --pid 4242",
		RunE: func(cmd *cobra.Command, args []string) error {
			p, err := c.findRun(nil)
			if err != nil {
				return err
			}
			return a.readmit(cmd.Context(), p, args[0])
		},
	}
	c.add(cmd)
	cmd.Args = takes(1, "the id of a banned peer")
	return cmd
}

func (a *app) readmit(ctx context.Context, p *localapi.Process, peer string) error {
	asking, cancel := context.WithTimeout(ctx, answerTime)
	defer cancel()
	st, err := p.Status(asking)
	if err != nil {
		return err
	}
	ban, err := st.FindBan(peer)
	if err != nil {
		return wrongInput{err}
	}
	lifting, cancel := context.WithTimeout(ctx, recoverTime)
	defer cancel()
	if err := p.Readmit(lifting, ban.Peer); err != nil {
		return fmt.Errorf("not readmitted: %w", err)
	}
	_, err = fmt.Fprintf(a.stdout, "peer %s may join again\n", swarm.Short(ban.Peer))
	return unlessGone(err)
}
