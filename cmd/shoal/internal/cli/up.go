package cli

import (
	"fmt"

	"github.com/spf13/cobra"

	"shoal"
	"shoal/cmd/shoal/internal/rundir"
	"shoal/internal/checkpoint"
	"shoal/runfile"
)

func (a *app) upCommand() *cobra.Command {
	var n nodeFlags
	var peers int
	var resume bool
	var plan, cache string
	var o *overrides
	cmd := &cobra.Command{
		Use:        "up RUN.yaml",
		SuggestFor: []string{"start", "launch", "fit", "serve", "begin", "create"},
		Short:      "For your own settings: start a run from a run file, print a link",
		Long: "Start the run that RUN.yaml describes, print a link for others to join, wait for\n" +
			"them, and train. Use - to read the run file from stdin.",
		Example: "  shoal up run.yaml --peers 3\n" +
			"  shoal up run.yaml --peers 3 --relay example.org:4001\n" +
			"  shoal up run.yaml --peers 2 --listen :4001 --announce example.org:4001\n" +
			"  shoal up run.yaml --report my-report/ --out my-model/\n" +
			"  shoal up run.yaml --checkpoint kept/ --resume\n" +
			"  shoal up --from my-model/ --data more.txt\n" +
			"  shoal init | shoal up -",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 && resume && rundir.Saved(n.checkpoint).Last() > 0 { // the folder has the run file
				return nil
			}
			return takesRunFile(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			cfg, err := n.config(a)
			if err != nil {
				return err
			}
			if err := checkPeers(peers); err != nil {
				return err
			}
			if cmd.Flags().Changed("lan") && n.lan == "" {
				return noName
			}
			cfg.Peers, cfg.Resume, cfg.Cache = peers, resume, cache
			if stored := checkpoint.OwnerOf(n.checkpoint).RunFile; stored != "" && n.checkpoint != "" && resume &&
				len(args) == 0 {
				cfg.RunFile, err = o.apply(n.checkpoint, runfile.Read([]byte(stored)))
			} else if cfg.RunFile, err = a.runFile(first(args), o); err == nil && resume && n.checkpoint == "" {
				if found := rundir.Find(cfg.RunFile, first(args), ""); found.Same {
					n.checkpoint, err = folderToGoOn(a.progressTo(n.json), found, cfg.RunFile)
					cfg.Checkpoint = n.checkpoint
				}
			}
			if err != nil {
				return err
			}
			if n.plan, err = readPlan(plan, cfg.RunFile, peers); err != nil {
				return err
			}
			if resume {
				if err = rundir.CheckResume(n.checkpoint, first(args), cfg.RunFile); err != nil {
					return wrongInput{err}
				}
			}
			n.resumeCommand = resumeCommand(cmd, args, cfg.RunFile)
			n.tellAfresh(a.progressTo(n.json), cfg.RunFile, first(args))
			return a.node(cmd.Context(), &n, cfg)
		},
	}
	n.add(cmd)
	cmd.Flags().Lookup("out").Usage += ", or none (default: a new folder named after the run)"
	o = &overrides{cmd: cmd}
	overrideData(o)
	overrideFrom(o)
	cmd.Flags().StringSliceVar(&n.via, "via", nil,
		"`address` of a peer, in any run, through which others can find this run")
	cmd.Flags().StringVar(&n.lan, "lan", "", "`name` that lets anyone on the local network find and join this run")
	cmd.Flags().BoolVar(&resume, "resume", false,
		"resume from the newest checkpoint in the --checkpoint folder, or in those of the --peers that join")
	cmd.Flags().StringVar(&cache, "cache", "",
		cacheUsage+"; with --resume, the one that shoal join was given")
	cmd.Flags().Lookup("page").Usage += " (default: all interfaces, a free port near 4780)"
	cmd.Flags().IntVar(&peers, "peers", 1, "number of peers to wait for, including this one")
	cmd.Flags().StringVar(&plan, "plan", "",
		"`file` from shoal plan --json, to compare with in the report (default: none)")
	return cmd
}

func checkPeers(n int) error {
	if n < 1 || n > shoal.MaxPeers {
		return wrongInput{fmt.Errorf("--peers: %d is not allowed here, use 1 to %d", n, shoal.MaxPeers)}
	}
	return nil
}

// findUp returns the `up` command of cmd's program.
func findUp(cmd *cobra.Command) *cobra.Command {
	up, _, _ := cmd.Root().Find([]string{"up"})
	return up
}
