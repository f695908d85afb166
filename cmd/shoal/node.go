package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"shoal"
	"shoal/internal/page"
	"shoal/peer"
	"shoal/swarm"
)

// nodeFlags are what `up` and `join` have in common.
type nodeFlags struct {
	memory           byteSize
	cores            int
	kernel, device   string
	listen, announce []string
	identity         string
	report, out      string
	checkpoint       string
	metrics          string
	page             string
	json             bool
	child            bool
	heir             string
	pauses           []string
	slow             float64
	via              []string
	lan              string
	plan             *shoal.Plan             // of the run that it starts; nil without one
	goOn             func(dir string) string // the command that goes on from a checkpoint
}

// kernelUsage explains --kernel wherever something is computed.
const kernelUsage = "code `path` of the CPU: avx512, avx2, neon (arm64) or generic (default: the best there is)"

// deviceUsage explains --device wherever something is computed.
const deviceUsage = "what to compute with: cpu, cuda, cuda:1 for one of several GPUs, or auto (default: auto, a GPU where there is a good one)"

func (n *nodeFlags) add(cmd *cobra.Command) {
	f := cmd.Flags()
	f.Var(&n.memory, "memory", "memory to offer, as in 512MiB or 4GiB; the share of model and work follows it (default: nine tenths of the machine's or its container's, or what is free on the GPU, which is also the most there)")
	f.IntVar(&n.cores, "cores", 0, "cores to compute with (default: all)")
	f.StringVar(&n.kernel, "kernel", "", kernelUsage)
	f.StringVar(&n.device, "device", "", deviceUsage)
	f.StringSliceVar(&n.listen, "listen", nil, "`address` to listen on, host:port or multiaddr (default: all interfaces, any port)")
	f.StringSliceVar(&n.announce, "announce", nil, "further `address` at which others can dial this peer, host:port")
	f.StringVar(&n.identity, "identity", "", "`file` with this peer's key, made if missing (default: a new key)")
	f.StringVar(&n.report, "report", "", "`folder` for the report (default: none)")
	f.StringVar(&n.out, "out", "", outUsage)
	f.StringVar(&n.checkpoint, "checkpoint", "", "`folder` for this peer's parts of checkpoints, every checkpoint.every steps and when the run is stopped (default: none; a run that is stopped gets a new one)")
	f.StringVar(&n.metrics, "metrics", "", "`address` at which Prometheus reads metrics of this run, as in 127.0.0.1:9464 (default: none)")
	f.StringVar(&n.page, "page", n.page, "`address` at which browsers find the page to join by, or none")
	f.BoolVar(&n.json, "json", false, "print the report as JSON on stdout, all else on stderr")
	f.BoolVar(&n.child, "child", false, "run under testnet: events on stdout, end with stdin")
	f.StringVar(&n.heir, "heir", "", "with --child: `folder` for the trained model if the peer that was to keep it is gone")
	f.StringArrayVar(&n.pauses, "pause", nil, "with --child: wait at this `point`, ROLE@step:N[:PHASE], until the parent acts")
	f.Float64Var(&n.slow, "slow", 0, "compute this `many` times slower, to try out unequal peers")
	for _, name := range []string{"child", "heir", "pause", "slow"} {
		f.Lookup(name).Hidden = true
	}
}

func (n *nodeFlags) config(a *app) (shoal.Config, error) {
	return shoal.Config{
		Memory: int64(n.memory), Cores: n.cores, Kernel: n.kernel, Device: n.device,
		Listen: n.listen, Announce: n.announce, Identity: n.identity, Out: n.out, Checkpoint: n.checkpoint,
		Via: n.via, LAN: n.lan, Slow: n.slow,
		Log: a.log,
	}, nil
}

// otherWays says how one joins without the link.
func otherWays(link, lan string) (ways []string) {
	l, err := peer.ParseLink(link)
	if err != nil {
		return nil
	}
	ways = append(ways, "or, knowing the address of any peer: shoal join "+l.Invitation()+" --via HOST:PORT")
	if lan != "" {
		ways = append(ways, "or, on this network: shoal join --lan "+lan)
	}
	return ways
}

// node takes part in a run and shows it.
func (a *app) node(ctx context.Context, n *nodeFlags, cfg shoal.Config) error {
	if cfg.Out == noOut {
		cfg.Out = ""
	}
	if n.child {
		return a.child(ctx, n, cfg)
	}
	d := newDisplay(a.progressTo(n.json))
	defer d.Close()
	cfg.OnWait, cfg.Progress, cfg.OnNotice = d.Wait, d.Progress, d.Notice
	d.linkDue = cfg.RunFile != nil
	var self string
	cfg.OnSelf = func(id string) {
		self = "this is peer " + swarm.Short(id)
		if !d.linkDue {
			d.Line("%s", self)
		}
	}
	var site *page.Server
	if cfg.RunFile == nil {
		cfg.OnOwnLink = func(link string) {
			d.Line("others can join through this peer, too: shoal join %s", link)
			for _, way := range pageLinks(site, link) {
				d.Line("%s", way)
			}
		}
	}
	cfg.OnLink = func(link string) {
		lines := append(otherWays(link, cfg.LAN), pageLinks(site, link)...)
		reach := reachOf(link)
		if cfg.Peers > 1 && reach == thisNetwork {
			lines = append(lines, "only machines in this network can join. For others: forward a port of the router and add --listen :PORT --announce HOST:PORT, "+
				"or start the run on a machine that can be reached")
		}
		d.Link(link, append(lines, self)...)
		if cfg.Peers > 1 && len(cfg.Listen)+len(cfg.Announce) == 0 && reach == thisMachine {
			fmt.Fprintln(a.stderr, "shoal: this machine has no network address that others can reach: only processes on this machine can join")
		}
	}
	var err error
	if site, err = n.servePage(&cfg); err != nil {
		return err
	}
	if site != nil {
		defer site.Close()
	}
	unobserved, err := observe(&cfg, n.metrics)
	if err != nil {
		return err
	}
	defer unobserved()
	undo, err := makeFolder(n.report)
	if err != nil {
		return err
	}
	if cfg.RunFile != nil {
		var unkept func()
		cfg.Out, unkept = keepModel(n.out, cfg.RunFile, cfg.OnNotice)
		defer unkept()
	}
	kept := new(spare)
	if n.out != noOut {
		kept = spareModel(&cfg, "")
	}
	running, end := pausable(ctx, &cfg, d.Notice)
	r, err := shoal.Run(running, cfg)
	end()
	d.Close()
	var stopped *shoal.PausedError
	if errors.As(err, &stopped) {
		err = a.endPaused(paused{stopped, n.checkpoint, n.report, n.goOn}, r, n.json)
	}
	if r == nil {
		undo()
	}
	if r == nil || stopped != nil {
		return err
	}
	comparePlan(r, n.plan)
	failed := err
	if err = errors.Join(err, a.finish(r, n.report, n.json)); kept.dir != "" || failed == nil && cfg.Out != "" {
		tellModel(a.progressTo(n.json), cmp.Or(kept.dir, cfg.Out), dataFlag(&cfg))
	}
	if site != nil {
		site.Linger(ctx) // pages that look on see that the run is over
	}
	return err
}

// progressTo is where a run is shown.
func (a *app) progressTo(json bool) io.Writer {
	if json {
		return a.stderr
	}
	return a.stdout
}
