package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"shoal"
)

func (a *app) upCommand() *cobra.Command {
	var n nodeFlags
	var peers int
	var resume bool
	var plan string
	var o *overrides
	cmd := &cobra.Command{
		Use:        "up RUN.yaml",
		SuggestFor: []string{"train", "run", "start", "launch", "fit", "serve", "begin", "create"},
		Short:      "Start a run and print the link with which others join it",
		Long: "Start the run that a run file describes (- reads it from stdin), print the link\n" +
			"with which others join, wait for them, and train.",
		Example: "  shoal up run.yaml --peers 3\n" +
			"  shoal up run.yaml --peers 2 --listen :4001 --announce example.org:4001\n" +
			"  shoal up run.yaml --report report/ --out model/\n" +
			"  shoal up run.yaml --checkpoint kept/ --resume\n" +
			"  shoal init | shoal up -",
		Args: takesRunFile,
		RunE: func(cmd *cobra.Command, args []string) error {
			cfg, err := n.config(a)
			if err != nil {
				return err
			}
			if peers < 1 || peers > shoal.MaxPeers {
				return wrongInput{fmt.Errorf("--peers: %d is not allowed here, use 1 to %d", peers, shoal.MaxPeers)}
			}
			if cmd.Flags().Changed("lan") && n.lan == "" {
				return noName
			}
			cfg.Peers, cfg.Resume = peers, resume
			if cfg.RunFile, err = a.runFile(first(args), o); err != nil {
				return err
			}
			if n.plan, err = readPlan(plan, cfg.RunFile, peers); err != nil {
				return err
			}
			if resume {
				if err = checkResume(n.checkpoint, first(args), cfg.RunFile); err != nil {
					return err
				}
			}
			n.goOn = goOn(cmd, args, cfg.RunFile)
			return a.node(cmd.Context(), &n, cfg)
		},
	}
	n.add(cmd)
	cmd.Flags().Lookup("out").Usage += ", or none (default: a new one with the run's name)"
	o = &overrides{cmd: cmd}
	overrideData(o)
	cmd.Flags().StringSliceVar(&n.via, "via", nil, "`address` of a peer of any run, through which others are to find this one")
	cmd.Flags().StringVar(&n.lan, "lan", "", "`name` by which all on the local network find this run, and may join")
	cmd.Flags().BoolVar(&resume, "resume", false, "go on from the newest checkpoint in the folder of --checkpoint, which has the files of all peers")
	cmd.Flags().Lookup("page").Usage += " (default: all interfaces, a free port near 4780)"
	cmd.Flags().IntVar(&peers, "peers", 1, "peers to wait for, this one included")
	cmd.Flags().StringVar(&plan, "plan", "", "`file` with what shoal plan --json printed for this run, for the report to compare (default: none)")
	return cmd
}
