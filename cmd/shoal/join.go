package main

import (
	"errors"
	"strings"

	"github.com/spf13/cobra"
)

func (a *app) joinCommand() *cobra.Command {
	n := nodeFlags{page: noPage}
	var files []string
	var cache string
	cmd := &cobra.Command{
		Use:        "join LINK | RUN-ID.SECRET --via ADDRESS | --lan NAME",
		SuggestFor: []string{"connect", "attach", "worker", "client"},
		Short:      "Join a run by its link, through any peer, or by name nearby",
		Long: "Join a run. A link, as `shoal up` prints it, has all that it takes. The short\n" +
			"form RUN-ID.SECRET needs the address of a peer to ask, of this run or of any\n" +
			"other. A run that was started with --lan is found on the local network by its\n" +
			"name.",
		Example: "  shoal join shoal:...\n" +
			"  shoal join shoal:... --memory 4GiB --cores 2\n" +
			"  shoal join 5f0c...9a.c3e1...07 --via 192.0.2.10:4001\n" +
			"  shoal join --lan digits",
		Args: takesLinkUnless(&n.lan),
		RunE: func(cmd *cobra.Command, args []string) error {
			cfg, err := n.config(a)
			if err != nil {
				return err
			}
			if n.lan == "" {
				if cfg.Link = bareLink(strings.Join(args, " ")); cfg.Link == "" {
					return wrongInput{errors.New("the link is empty, copy the one that `shoal up` printed")}
				}
			}
			cfg.Files, cfg.Cache = strings.Join(files, "\n"), cache
			n.goOn = goOn(cmd, nil, nil)
			return a.node(cmd.Context(), &n, cfg)
		},
	}
	n.add(cmd)
	cmd.Flags().Lookup("out").Usage += ", or none (default: a new one with the run's name, if nobody else is left who keeps the model)"
	cmd.Flags().StringSliceVar(&n.via, "via", nil, "`address` of a peer of any run, host:port or multiaddr, that is asked for the run RUN-ID.SECRET")
	cmd.Flags().StringVar(&n.lan, "lan", "", "`name` of the run on the local network, instead of a link")
	cmd.Flags().StringArrayVar(&files, "data", nil, dataUsage+" (default: they are fetched from other members)")
	cmd.Flags().StringVar(&cache, "cache", "", "`folder` for files that are fetched, or none (default: shoal/chunks in the user's cache folder)")
	return cmd
}

var noName = wrongInput{errors.New("--lan: the name is empty, give the run one, as in --lan digits")}

// takesLinkUnless wants a link, or none when the run is named by --lan.
func takesLinkUnless(lan *string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if *lan == "" && cmd.Flags().Changed("lan") {
			return noName
		}
		if *lan == "" && len(args) > 0 {
			return nil // several are a link with spaces inside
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

// bareLink takes off what chat programs, mails and careful people put around a link and into it, the command that it
// was copied with, and the address of the page that has the link behind its #.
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
