package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"shoal"
	"shoal/cmd/shoal/internal/team"
	"shoal/internal/userdir"
	"shoal/peer"
)

const teamWarning = "before you share the link: its holders can read the data and the model of all\n" +
	"runs that you start with --team. `shoal invite --team --new-links` ends it."

// teamFolder returns where the user's team is kept.
func teamFolder() (string, error) {
	dir, err := userdir.Team.Path()
	if err != nil {
		return "", fmt.Errorf("--team: there is no folder for the team's key: %w", err)
	}
	return dir, nil
}

// withTeam adds --team and its flags to `shoal invite`.
func (a *app) withTeam(cmd *cobra.Command) *cobra.Command {
	var on, renew bool
	var place team.Place
	cmd.Long += "\n\nWith --team, print one link for all runs that you start with --team. Its\n" +
		"holders run `shoal lend LINK`. The addresses that you give are remembered."
	cmd.Example += "\n  shoal invite --team\n  shoal invite --team --relay example.org:4001"
	f := cmd.Flags()
	f.BoolVar(&on, "team", false, "print the link of your team, and make the team if there is none")
	f.BoolVar(&renew, "new-links", false, "with --team: end the team's earlier link, and print a new one")
	f.StringVar(&place.Relay, "relay", "",
		"with --team: `address` of a meeting point for lenders in other homes, as shoal relay prints it, or none")
	f.StringVar(&place.Listen, "listen", "",
		"with --team: `address` on which your runs are announced, host:port (default: all interfaces, a free port)")
	f.StringVar(&place.Announce, "announce", "", "with --team: additional `address` at which lenders dial that, or none")
	ofRun := cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch {
		case !on && (renew || place != team.Place{}):
			return wrongInput{errors.New("these flags are for the team's link: add --team, or give them to `shoal up`")}
		case !on:
			return ofRun(cmd, args)
		case len(args) > 0 || f.Changed("for") || f.Changed("pid"):
			return wrongInput{errors.New("--team: its link is for all your runs, so leave out the run, --pid and --for")}
		}
		return a.inviteTeam(cmd.Context(), place, renew)
	}
	return cmd
}

func (a *app) inviteTeam(ctx context.Context, place team.Place, renew bool) error {
	dir, err := teamFolder()
	if err != nil {
		return err
	}
	t, err := team.Invite(ctx, dir, place, renew)
	if err != nil {
		return wrongInput{err}
	}
	l := t.Link()
	lines := []string{l.String(), "on each machine that helps: shoal lend LINK", teamWarning}
	if renew {
		lines = append(lines, "all earlier team links have ended; a run that is under way keeps its own links")
	}
	switch reach := peer.ReachOf(l.Addrs); {
	case l.Relay != "" || reach == peer.Anywhere:
	case reach == peer.ThisMachine:
		lines = append(lines, "the link works only on this machine")
	default:
		lines = append(lines, "the link works only in this network; for other homes, add --relay")
	}
	_, err = fmt.Fprintln(a.stdout, strings.Join(lines, "\n"))
	return unlessGone(err)
}

// teamFlag is --team of the commands that start a run.
type teamFlag struct {
	on  bool
	dir string
}

func (t *teamFlag) add(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&t.on, "team", false,
		"let the machines of your team join, and so read the data; see shoal invite --team")
}

// open fails early if there is no team. Lenders in other homes need the team's relay for the run too.
func (t *teamFlag) open(relay *oneRelay) (err error) {
	if !t.on {
		return nil
	}
	if t.dir, err = teamFolder(); err != nil {
		return err
	}
	stored, err := team.Open(t.dir)
	if err != nil {
		return wrongInput{fmt.Errorf("--team: %w", err)}
	}
	*relay = cmp.Or(*relay, oneRelay(stored.Relay))
	return nil
}

// announce tells the team about the run from the moment that others can join, until end is called or ctx ends.
func (t *teamFlag) announce(ctx context.Context, cfg *shoal.Config, obs *observers) (end func()) {
	if !t.on {
		return func() {}
	}
	ctx, cancel := context.WithCancel(ctx)
	var announcing sync.WaitGroup
	obs.add(func(l *shoal.Live) {
		announcing.Go(func() {
			team.Announce(ctx, t.dir, func() team.Announcement { return announcement(l.About()) }, cfg.OnNotice, cfg.Log)
		})
	})
	return func() {
		cancel()
		announcing.Wait()
	}
}

func announcement(a shoal.About) team.Announcement {
	s := a.Status
	return team.Announcement{Link: a.Link, Start: s.RunID, Name: s.Name, About: s.About, By: s.By,
		Islands: a.Joining.RoundBytes > 0, Finished: s.Step >= s.Steps, Download: a.Joining.DownloadBytes}
}
