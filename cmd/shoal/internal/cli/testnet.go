package cli

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/spf13/cobra"

	"shoal"
	"shoal/cmd/shoal/internal/rundir"
	"shoal/runfile"
	"shoal/testnet"
)

func (a *app) testnetCommand() *cobra.Command {
	var file, report, kernel, plan string
	var asJSON bool
	var cfg testnet.Config
	var faults faultFlags
	var trackers trackFlags
	var soak int
	var devices []string
	cmd := &cobra.Command{
		Use:        "testnet",
		SuggestFor: []string{"test", "local", "demo", "try", "simulate"},
		Short:      "For experiments: run several peers on this machine, inject faults",
		Long: "Train with several peer processes on this machine. The first starts the run, and\n" +
			"the others join by its link. Some flags override keys of the run file. Others\n" +
			"inject faults: the victim pauses at the given point until it is hit, and the\n" +
			"remaining peers continue.",
		Example: "  shoal testnet\n" +
			"  shoal testnet --peers 3 --weights 4,2,1 --steps 100\n" +
			"  shoal testnet --strategy ddp --report ddp-report\n" +
			"  shoal testnet --run run.yaml --json > report.json\n" +
			"  shoal testnet --peers 5 --kill 2@step:40:backward --join 1@step:80\n" +
			"  shoal testnet --kill leader@step:60:ready\n" +
			"  shoal testnet --slow 2=10 --stop 3@step:50:10 --leave 4@step:70\n" +
			"  shoal testnet --peers 2 --browsers 2 --kill 3@step:40\n" +
			"  shoal testnet --peers 3 --device 1=cuda\n" +
			"  shoal testnet --soak 200",
		Args: takesMoreData,
	}
	f := cmd.Flags()
	f.IntVar(&cfg.Peers, "peers", 4, "number of processes")
	f.IntVar(&cfg.Browsers, "browsers", 0, "number of headless browser tabs to add, numbered after the processes")
	f.IntSliceVar(&cfg.Weights, "weights", nil, "memory that each peer offers, relative to the others, as in `4,2,1,1`")
	f.StringVar(&file, "run", "", "run `file` (default: the one that shoal init prints)")
	f.StringVar(&report, "report", "shoal-report", "`folder` for the report")
	out := f.String("out", "", outUsage+", or none (default: a new folder named after the run)")
	f.StringVar(&cfg.Checkpoint, "checkpoint", "", "`folder` for all peers' checkpoints, saved every "+
		"checkpoint.every steps and when the run is stopped (default: none; a stopped run is saved to a new folder)")
	f.BoolVar(&cfg.Resume, "resume", false, "resume from the newest checkpoint in the --checkpoint folder")
	f.BoolVar(&asJSON, "json", false, "print the report as JSON on stdout and everything else on stderr")
	f.DurationVar(&cfg.Timeout, "timeout", 0, "give up after this `time`, as in 90s or 10m (default: never)")
	f.StringVar(&kernel, "kernel", "", kernelUsage)
	f.StringArrayVar(&devices, "device", nil,
		"`device` for all peers (cpu, cuda, cuda:N or auto), or PEER=DEVICE for one, as in 1=cuda (default: cpu)")
	f.StringVar(&plan, "plan", "", "`file` from shoal plan --json, to compare with in the report (default: none)")
	trackers.add(cmd)
	faults.add(cmd)
	f.IntVar(&soak, "soak", 0, "`number` of random kills, stops and leaves to inject into a tiny run; --seed picks them")
	o := addOverrides(cmd)
	cmd.RunE = func(cmd *cobra.Command, more []string) error {
		cfg.Out = *out // the flag keeps what the user typed, for the command that resumes the run
		*o.data = append(*o.data, more...)
		if len(cfg.Weights) > 0 && !f.Changed("peers") {
			cfg.Peers = len(cfg.Weights) - cfg.Browsers
		}
		run, err := a.runFile(file, o)
		if err != nil {
			return err
		}
		cfg.RunFile, cfg.Kernel = run, kernel
		cfg.Faults = faults.list
		if cfg.Slow, err = faults.slows(); err != nil {
			return err
		}
		if cfg.Device, cfg.Devices, err = devicesOf(devices); err != nil {
			return err
		}
		start := testnet.Run
		if f.Changed("soak") {
			for _, name := range []string{"run", "steps", "kill", "stop", "leave", "join", "checkpoint", "out",
				"browsers", "from"} {
				if f.Changed(name) {
					return wrongInput{fmt.Errorf("--%s: can't be combined with --soak", name)}
				}
			}
			if !f.Changed("peers") {
				cfg.Peers = testnet.SoakPeers
			}
			s := &testnet.Soak{Faults: soak}
			start = s.Run
			if cfg.RunFile, err = o.apply("", runfile.DraftOf(s.RunFile())); err != nil {
				return err
			}
			s.Seed = cfg.RunFile.Train.Seed
		}
		if err := cfg.Validate(); err != nil {
			return err
		}
		if cfg.Resume {
			if err := rundir.CheckResume(cfg.Checkpoint, file, cfg.RunFile); err != nil {
				return wrongInput{err}
			}
		}
		planned, err := readPlan(plan, cfg.RunFile, cfg.Peers+cfg.Browsers)
		if err != nil {
			return err
		}
		if a.verbose {
			cfg.Verbose = a.stderr
		}
		d := newDisplay(a.progressTo(asJSON))
		defer d.Close()
		tracked, err := trackers.open(cmd.Context(), d, false)
		if err != nil {
			return err
		}
		defer tracked.close()
		undo, err := makeFolder(report)
		if err != nil {
			return err
		}
		cfg.OnWait, cfg.OnNotice, cfg.OnHistory, cfg.OnWork = d.Wait, d.Notice, tracked.History, d.Work
		var folders rundir.PauseFolders
		if f.Changed("soak") {
			cfg.Out = ""
		} else {
			var removeUnused func()
			cfg.Out, removeUnused = rundir.KeepModel(cfg.Out, cfg.RunFile, d.Notice)
			defer removeUnused()
			cfg.PauseFolder = func() (string, error) {
				if len(folders.List) == 0 {
					return "", errInterrupted
				}
				return folders.List[0], nil
			}
		}
		ctx := cmd.Context()
		running, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
		defer cancel(nil)
		var trains atomic.Bool
		cfg.Progress = func(p shoal.Progress) {
			if p.Phase == shoal.Training {
				trains.Store(true)
			}
			if ctx.Err() != nil {
				extendDeadline(ctx)
			}
			tracked.Progress(p)
		}
		decided := make(chan struct{})
		stop := context.AfterFunc(ctx, func() {
			defer close(decided)
			if cfg.PauseFolder != nil && trains.Load() {
				extendDeadline(ctx)
				fits := func(dir string) error { return shoal.CheckPause(*cfg.RunFile, dir) }
				if folders.Find(cfg.Checkpoint, cfg.RunFile.Name, fits); len(folders.List) == 0 {
					d.Notice(folders.None())
					go keepAlive(ctx, running)
					return
				}
				d.Notice(pausing)
			}
			cancel(context.Cause(ctx))
		})
		r, err := start(running, cfg)
		if !stop() {
			<-decided
		}
		folders.Tidy()
		d.Close()
		tracked.ended(r, err, cfg.Out)
		var stopped *shoal.PausedError
		if errors.As(err, &stopped) {
			err = a.endPaused(paused{stopped, cfg.Checkpoint, report, resumeCommand(cmd, nil, nil)}, r, asJSON)
		}
		if r == nil {
			undo()
		}
		if r == nil || stopped != nil {
			return err
		}
		comparePlan(r, planned)
		failed := err
		if err = errors.Join(err, a.finish(r, report, asJSON)); failed == nil && cfg.Out != "" {
			first := &shoal.Config{RunFile: cfg.RunFile}
			printModel(a.progressTo(asJSON), resultIn(cfg.Out, first), dataFlag(first))
		}
		return err
	}
	return cmd
}

// devicesOf parses the values of --device into a default for all peers and exceptions by peer number.
func devicesOf(list []string) (all string, by map[int]string, err error) {
	by = map[int]string{}
	for _, text := range list {
		peer, name, one := strings.Cut(text, "=")
		if !one {
			all = text
			continue
		}
		i, err := strconv.Atoi(peer)
		if err != nil || name == "" {
			return "", nil, wrongInput{fmt.Errorf("--device: %.100q is not allowed here, write it as in 1=cuda", text)}
		}
		by[i] = name
	}
	return all, by, nil
}
