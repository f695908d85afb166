package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"shoal"
	"shoal/cmd/shoal/internal/rundir"
	"shoal/internal/checkpoint"
	"shoal/internal/locate"
	"shoal/internal/pretrained"
	"shoal/internal/userdir"
	"shoal/peer"
)

// nodeFlags holds the flags of the commands that run a peer.
type nodeFlags struct {
	memory           byteSize
	cores            int
	kernel, device   string
	listen, announce []string
	identity         string
	relay            oneRelay
	carry            carryLimit
	noPortMapping    bool
	report, out      string
	checkpoint       string
	saveEvery        time.Duration
	newLinks         bool
	pausesAll        bool // an interrupt pauses the run for everybody
	metrics          string
	track            trackFlags
	story            storyFlags
	team             teamFlag
	page             string
	public           publicFlags
	publicAbout      bool
	endsAtPrompt     bool
	site             *pageSite // set by servePage
	json             bool
	child            bool
	heir             string
	pauses           []string
	slow             float64
	via              []string
	lan              string
	plan             *shoal.Plan             // read from --plan, or nil
	resumeCommand    func(dir string) string // returns the command that resumes from a checkpoint
	model            modelPaths              // set when the run has written its model
}

// kernelUsage is the help text of --kernel in every command.
const kernelUsage = "CPU code `path`: avx512, avx2, neon (arm64) or generic (default: the best available)"

// cacheUsage is the help text of --cache.
const cacheUsage = "`folder` for tokens, converted bases and files from peers, or none (default: in your cache folder)"

// deviceUsage is the help text of --device.
const deviceUsage = "device to compute on: cpu, cuda, cuda:1 for one of several GPUs, or auto " +
	"(default: auto, which picks a suitable GPU if there is one)"

func (n *nodeFlags) add(cmd *cobra.Command) {
	f := cmd.Flags()
	f.Var(&n.memory, "memory",
		"memory to offer, as in 512MiB or 4GiB; it sets this peer's share of the model and the work "+
			"(default: 90% of the machine's or container's memory; on a GPU, its free memory, which is also the limit)")
	f.IntVar(&n.cores, "cores", 0, "number of cores to use (default: all)")
	f.StringVar(&n.kernel, "kernel", "", kernelUsage)
	f.StringVar(&n.device, "device", "", deviceUsage)
	f.StringSliceVar(&n.listen, "listen", nil,
		"`address` to listen on, host:port or multiaddr (default: all interfaces; the announced port, or any)")
	f.StringSliceVar(&n.announce, "announce", nil, "additional `address` at which others can dial this peer, host:port")
	f.Var(&n.carry, "carry", "most traffic to carry for members that can't reach each other, as in 20Mbit, or none "+
		"(default: what they need, but others take over once it exceeds this peer's own)")
	if cmd.Name() != "run" { // the peers of a cluster reach each other directly
		f.Var(&n.relay, "relay",
			"`address` of a meeting point, as shoal relay prints it; others can then join from outside this network")
		f.BoolVar(&n.noPortMapping, "no-port-mapping", os.Getenv(noPortMapping) != "",
			"don't ask the router to forward this peer's port (UPnP, NAT-PMP)")
	}
	if cmd.Name() == "up" || cmd.Name() == "train" {
		n.public.add(f)
		f.BoolVar(&n.publicAbout, "public-about", false,
			"show the run's about text in previews of the page's links; anybody can then read it, without a link")
		n.team.add(cmd)
		f.BoolVar(&n.newLinks, "new-links", false, "when the run resumes, end all its earlier links and print new ones")
	}
	f.StringVar(&n.identity, "identity", "",
		"`file` with this peer's key, created if missing (default: a new key for each run)")
	f.StringVar(&n.report, "report", "", "`folder` for the report (default: none)")
	f.StringVar(&n.out, "out", "", outUsage)
	if cmd.Name() == "join" {
		f.StringVar(&n.checkpoint, "checkpoint", "", "`folder` for checkpoints (default: the newest one, in the cache)")
	} else {
		f.StringVar(&n.checkpoint, "checkpoint", "", "`folder` for checkpoints (default: a new folder named after the run)")
		f.DurationVar(&n.saveEvery, "save-every", 10*time.Minute, "`time` between checkpoints, or 0 for none by the clock")
	}
	f.StringVar(&n.metrics, "metrics", "",
		"`address` to serve Prometheus metrics on, as in 127.0.0.1:9464 (default: none)")
	n.track.add(cmd)
	n.story.add(cmd)
	f.StringVar(&n.page, "page", n.page, "`address` to serve the join page for browsers on, or none")
	f.BoolVar(&n.json, "json", false, "print the report as JSON on stdout and everything else on stderr")
	f.BoolVar(&n.child, "child", false, "run under testnet: print events on stdout, exit when stdin closes")
	f.StringVar(&n.heir, "heir", "", "with --child: `folder` for the trained model if the peer meant to keep it is gone")
	f.StringArrayVar(&n.pauses, "pause", nil,
		"with --child: wait at this `point`, ROLE@step:N[:PHASE], until the parent acts")
	f.Float64Var(&n.slow, "slow", 0, "compute this `many` times slower, to try out unequal peers")
	for _, name := range []string{"child", "heir", "pause", "slow"} {
		f.Lookup(name).Hidden = true
	}
}

func (n *nodeFlags) config(a *app) (shoal.Config, error) {
	if err := n.story.check(); err != nil {
		return shoal.Config{}, err
	}
	if err := n.team.open(&n.relay); err != nil {
		return shoal.Config{}, err
	}
	return shoal.Config{
		Memory: int64(n.memory), Cores: n.cores, Kernel: n.kernel, Device: n.device,
		Listen: n.listen, Announce: n.announce, Identity: n.identity, Out: n.out, Checkpoint: n.checkpoint,
		Via: n.via, LAN: n.lan, Slow: n.slow, Relay: string(n.relay), Carry: float64(n.carry.bitRate),
		SaveEvery: n.saveEvery, NewLinks: n.newLinks, Log: a.log,
		Name: n.story.name, Previews: n.story.previews(n.child), Prompts: n.story.chosen(),
	}, nil
}

// noPortMapping names a variable that turns --no-port-mapping on, for a whole machine or a test.
const noPortMapping = "SHOAL_NO_PORT_MAPPING"

// mapsPorts reports whether to ask the router for a port. It is opened only if peers from outside are expected.
func (n *nodeFlags) mapsPorts(cfg *shoal.Config) bool {
	if n.noPortMapping || cfg.Cluster != nil || cfg.LAN != "" || len(cfg.Announce) > 0 {
		return false
	}
	if l, err := peer.ParseLink(cfg.Link); err == nil {
		return peer.ReachOf(l.Addrs) > peer.ThisNetwork
	}
	return cfg.Link != "" || cfg.Peers > 1 || cfg.Relay != ""
}

// node runs this process's peer and shows its progress and result. All commands that train end here.
func (a *app) node(ctx context.Context, n *nodeFlags, cfg shoal.Config) error {
	if cfg.Out == rundir.NoOut {
		cfg.Out = ""
	}
	if n.child {
		cfg.SaveEvery, cfg.AwaitResume = 0, false // a testnet saves only when it is asked to, and a pause ends it
		return a.child(ctx, n, cfg)
	}
	d := newDisplay(a.progressTo(n.json))
	defer d.Close()
	if a.verbose && isTerminal(a.stderr) { // the log's lines come between those of the display
		d.alone = nil
	}
	tracked, err := n.track.open(ctx, d, cfg.RunFile == nil)
	if err != nil {
		return err
	}
	defer tracked.close()
	cfg.OnWait, cfg.OnNotice, cfg.OnHistory, cfg.Progress = d.Wait, d.Notice, tracked.History, tracked.Progress
	cfg.OnWork, d.early = d.Work, a.bars
	cfg.MapPorts = n.mapsPorts(&cfg)
	cfg.Links, _ = userdir.Runs.Path() // without it, the links end with the process
	obs := newObservers(&cfg)
	invite := newInvitation(d, a.stderr, &cfg, obs)
	if err := n.servePage(&cfg, obs); err != nil {
		return err
	}
	invite.site = n.site
	defer a.closePage(ctx, n)
	if err := a.publish(ctx, n, &cfg, obs); err != nil {
		return err
	}
	stopServing, err := observe(&cfg, obs, n.metrics)
	if err != nil {
		return err
	}
	defer stopServing()
	undo, err := makeFolder(n.report)
	if err != nil {
		return err
	}
	heir := ""
	if cfg.Cluster != nil && !cfg.Cluster.First {
		heir = n.out
	} else if cfg.RunFile != nil {
		var removeUnused func()
		cfg.Out, removeUnused = rundir.KeepModel(n.out, cfg.RunFile, cfg.OnNotice)
		defer removeUnused()
	}
	kept := new(rundir.SpareModel)
	if n.out != rundir.NoOut {
		kept = rundir.NewSpareModel(&cfg, obs.live.Load, heir)
	}
	folders := rundir.NewSpareCheckpoints(&cfg, obs.live.Load)
	running, end := pausable(ctx, &cfg, obs, folders, n.pausesAll)
	endTeam := n.team.announce(ctx, &cfg, obs)
	r, err := shoal.Run(running, cfg)
	endTeam()
	end()
	n.site.End(r, err)
	n.site.stopPosting()
	folders.Tidy(cfg.Checkpoint, r != nil && err == nil)
	d.Close()
	tracked.ended(r, err, cmp.Or(kept.Dir, cfg.Out))
	var stopped *shoal.PausedError
	if errors.As(err, &stopped) {
		if stopped.Dir != "" && stopped.Dir != n.checkpoint {
			folders.Remember(checkpoint.FirstID(stopped.Dir), stopped.Dir)
		}
		if cfg.RunFile == nil && !stopped.Left && stopped.Step > 0 && ctx.Err() == nil {
			fmt.Fprintln(a.progressTo(n.json), "the run is paused, and its owner will probably go on with it: to help then, "+
				"add --wait 12h to the same `shoal join`")
		}
		err = a.endPaused(paused{stopped, cmp.Or(n.checkpoint, folders.Current()), n.report, n.resumeCommand}, r, n.json)
	}
	if r == nil {
		undo()
	}
	if r == nil || stopped != nil {
		return err
	}
	comparePlan(r, n.plan)
	failed := err
	if err = errors.Join(err, a.finish(r, n.report, n.json)); kept.Dir != "" || failed == nil && cfg.Out != "" {
		if locate.IsName(cfg.From) || pretrained.IsAdapter(os.DirFS(cfg.From)) { // not the base's folder
			cfg.From = ""
		}
		n.model = resultIn(cmp.Or(kept.Dir, cfg.Out), &cfg)
		printModel(a.progressTo(n.json), n.model, dataFlag(&cfg))
	}
	return err
}

// progressTo returns the stream for progress output. With --json, stdout is reserved for the report.
func (a *app) progressTo(json bool) io.Writer {
	if json {
		return a.stderr
	}
	return a.stdout
}
