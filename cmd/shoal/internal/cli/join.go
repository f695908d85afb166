package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"shoal"
	"shoal/cmd/shoal/internal/page"
	"shoal/cmd/shoal/internal/rundir"
	"shoal/cmd/shoal/internal/team"
	"shoal/internal/checkpoint"
	"shoal/internal/text"
	"shoal/peer"
)

func (a *app) joinCommand() *cobra.Command {
	n := nodeFlags{page: noPage}
	var files []string
	var cache, from string
	var computeOnly bool
	var wait time.Duration
	cmd := &cobra.Command{
		Use:        "join LINK | RUN-ID.SECRET --via ADDRESS | --lan NAME",
		SuggestFor: []string{"connect", "attach", "worker", "client"},
		Short:      "Join a run by its link, through any peer, or by name on a LAN",
		Long: "Join a run. The link that `shoal up` prints is all you need, and so is its\n" +
			"short form CODE@ADDRESS or the address of the run's page. RUN-ID.SECRET also\n" +
			"needs --via with the address of a peer, which may belong to any run. If a run\n" +
			"was started with --lan, you can join it by name on the local network.",
		Example: "  shoal join shoal:...\n" +
			"  shoal join shoal:... --memory 4GiB --cores 2\n" +
			"  shoal join shoal:... --wait 12h\n" +
			"  shoal join k7qm-3xra-6d2f-ab4c@example.org:4001\n" +
			"  shoal join 5f0c...9a.c3e1...07 --via 192.0.2.10:4001\n" +
			"  shoal join --lan digits",
		Args: takesLinkUnless(&n.lan),
		RunE: func(cmd *cobra.Command, args []string) error {
			cfg, err := n.config(a)
			if err != nil {
				return err
			}
			cfg.Wait, cfg.AwaitResume = wait, !cmd.Flags().Changed("wait")
			if n.lan == "" {
				if cfg.Link, err = a.awaitLink(cmd.Context(), args, wait); err != nil {
					return err
				}
			}
			cfg.Files, cfg.From, cfg.Cache = strings.Join(files, "\n"), from, cache
			cfg.ComputeOnly = computeOnly
			if l, _ := peer.ParseLink(cfg.Link); n.page != noPage && (computeOnly || l.Role == peer.Volunteer) {
				return wrongInput{errors.New("--page: nobody can join through a peer that only computes, leave it out")}
			}
			n.resumeCommand = resumeCommand(cmd, nil, nil)
			err = a.node(cmd.Context(), &n, cfg)
			if err != nil && cmd.Context().Err() == nil && !errors.As(err, new(*shoal.PausedError)) {
				a.offerToResume(&n, cfg)
			}
			return err
		},
	}
	n.add(cmd)
	cmd.Flags().Lookup("out").Usage += ", or none (default: a new folder named after the run, " +
		"used only if no other peer is left to keep the model)"
	cmd.Flags().StringSliceVar(&n.via, "via", nil,
		"`address` of a peer to ask for the run RUN-ID.SECRET, host:port or multiaddr; it may belong to any run")
	cmd.Flags().StringVar(&n.lan, "lan", "", "`name` of the run on the local network, instead of a link")
	cmd.Flags().StringArrayVar(&files, "data", nil, dataUsage+" (default: fetch them from other members)")
	cmd.Flags().StringVar(&from, "from", "",
		"`folder` or name of the model that the run starts from (default: fetch it from other members)")
	cmd.Flags().StringVar(&cache, "cache", "", cacheUsage)
	cmd.Flags().BoolVar(&computeOnly, "compute-only", false,
		"in a run on islands, only compute, so that no round waits for this device or its line")
	cmd.Flags().DurationVar(&wait, "wait", 0, "`time` to wait for a run that is paused or not there yet, as in 12h "+
		"(default: none, but a peer that only computes waits for a week once it has been in the run)")
	return cmd
}

// offerToResume tells a peer that has failed to join, or to go on, how to resume the run from what it has saved. It may
// be the only one who can, and after a power cut nobody has been told.
func (a *app) offerToResume(n *nodeFlags, cfg shoal.Config) {
	l, err := peer.ParseLink(cfg.Link)
	if err != nil {
		return
	}
	dir := cmp.Or(cfg.Checkpoint, rundir.LastSavedIn(cfg.Cache, l.Run))
	if c := rundir.Newest(dir); c != nil && checkpoint.FirstID(dir) == l.Run {
		step, command := c.Step, n.resumeCommand(dir)
		// A later one may have been cut short, with nobody left to bring the rest.
		if whole := rundir.Saved(dir).Whole(); whole > 0 {
			step, command = whole, strings.Replace(command, " --peers 2", "", 1)
		}
		fmt.Fprintf(a.progressTo(n.json), "this peer has saved step %d of the run, and can resume it if nobody else does\n"+
			"to resume   %s\n", step, command)
	}
}

var noName = wrongInput{errors.New("--lan: the name is empty, give one as in --lan digits")}

// takesLinkUnless requires a link, unless --lan names the run.
func takesLinkUnless(lan *string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if *lan == "" && cmd.Flags().Changed("lan") {
			return noName
		}
		if *lan == "" && len(args) > 0 {
			return nil // several arguments form one link with spaces in it
		}
		if *lan == "" {
			return takes(1, "the link that `shoal up` printed, or --lan NAME")(cmd, args)
		}
		if len(args) > 0 || cmd.Flags().Changed("via") {
			return wrongInput{errors.New("--lan finds the run by its name alone: give neither a link nor --via with it")}
		}
		return nil
	}
}

// askPageEvery is the time between two questions to a page that isn't there yet.
const askPageEvery = 3 * time.Second

// awaitLink is like linkIn, but waits for a page that isn't there yet.
func (a *app) awaitLink(ctx context.Context, args []string, wait time.Duration) (string, error) {
	until := time.Now().Add(wait)
	for first := true; ; first = false {
		link, err := linkIn(ctx, args)
		if !errors.Is(err, page.ErrNoRun) || !time.Now().Before(until) {
			return link, err
		}
		if first {
			fmt.Fprintf(a.stderr, "%s; waiting for it until %s\n", text.Line(err.Error()), until.Format("Mon 2 Jan 15:04"))
		}
		select {
		case <-time.After(askPageEvery):
		case <-ctx.Done():
			return "", context.Cause(ctx)
		}
	}
}

// linkIn returns the link that the arguments name. If they are a page's address with a code, it asks the page's server.
func linkIn(ctx context.Context, args []string) (string, error) {
	link := bareLink(strings.Join(args, " "))
	if link == "" {
		return "", wrongInput{errors.New("the link is empty, copy the one that `shoal up` printed")}
	}
	if strings.HasPrefix(link, team.Prefix) {
		return "", wrongInput{errors.New("this link is for all runs of a team: use `shoal lend LINK`")}
	}
	if host, _, page := strings.Cut(link, "/#"); page && !strings.Contains(host, "/") { // as an address bar shows it
		scheme := "https://"
		if strings.Contains(host, ":") {
			scheme = "http://"
		}
		link = scheme + link
	}
	address, err := url.Parse(link)
	if err != nil || address.Scheme != "http" && address.Scheme != "https" {
		return link, nil
	}
	code, err := peer.ParseCode(address.Fragment)
	if err != nil {
		return "", fmt.Errorf("the address must end with # and a code: %w", err)
	}
	return page.Link(ctx, address, code)
}

// bareLink extracts the link from pasted text. It removes the quotes, brackets and line breaks that chat and mail
// programs add, a leading "shoal join", and a page URL up to its #.
func bareLink(text string) string {
	if i := strings.LastIndex(text, "shoal join "); i >= 0 {
		text = text[i+len("shoal join "):]
	}
	text = strings.Map(func(r rune) rune {
		if r <= ' ' || r > '~' || strings.ContainsRune("\"'`<>()=", r) {
			return -1
		}
		return r
	}, text)
	text = strings.Trim(text, "[].,;")
	if i := strings.Index(text, "#shoal:"); i >= 0 {
		return text[i+1:]
	}
	return text
}
