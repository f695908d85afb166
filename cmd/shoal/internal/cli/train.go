package cli

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"shoal"
	"shoal/cmd/shoal/internal/recipe"
	"shoal/cmd/shoal/internal/rundir"
	"shoal/fsdp"
	"shoal/internal/checkpoint"
	"shoal/internal/durable"
	"shoal/internal/setting"
	"shoal/internal/text"
	"shoal/report"
	"shoal/runfile"
)

func (a *app) trainCommand() *cobra.Command {
	n := nodeFlags{pausesAll: true, endsAtPrompt: true}
	var peers int
	var cache string
	var full bool
	var link bitRate
	o := &overrides{}
	cmd := &cobra.Command{
		Use:        "train FILE...",
		SuggestFor: []string{"learn", "tune", "finetune", "fine-tune"},
		Short:      "Start here: train on your files, with settings chosen for you",
		Long: "Look at the files, choose a model and the number of steps, say how long it will\n" +
			"take, train, and end at a prompt. The choices are saved as a run file, which you\n" +
			"can edit and start with `shoal up`. Training starts at once. Others can help\n" +
			"through the printed link, and enter when they are ready.\n" +
			"Ctrl-C pauses the run for everybody, and the same command goes on from there.\n" +
			"If --from is a name on Hugging Face, it uses LoRA, or QLoRA if memory is short.",
		Example: "  shoal train my-notes.txt\n" +
			"  shoal train my-texts/ --steps 10000\n" +
			"  shoal train questions.xlsx --from HuggingFaceTB/SmolLM2-135M-Instruct\n" +
			"  shoal train more.xlsx --from tuned/ --out tuned-more/",
		Args: takesData,
		RunE: func(cmd *cobra.Command, args []string) error {
			cfg, err := n.config(a)
			if err != nil {
				return err
			}
			if err := checkPeers(peers); err != nil {
				return err
			}
			if link > 0 && peers < 2 {
				return wrongInput{errors.New("--link chooses how peers share the work: say how many, as in --peers 2")}
			}
			if full && (o.lora || o.qlora || o.adapter != "") {
				return wrongInput{errors.New("--full tunes every parameter: leave out --lora, --qlora and --adapter")}
			}
			o.loraIfNamed = !full && !cmd.Flags().Changed("lora") && !o.qlora
			cfg.Peers, cfg.Cache, o.peers, o.data = peers, cache, peers, &args
			return a.train(o, &n, cfg, link)
		},
	}
	n.add(cmd)
	f := cmd.Flags()
	f.Lookup("out").Usage += ", or none (default: a new folder named after the data)"
	f.IntVar(&peers, "peers", 1,
		"number of peers to wait for before the first step, including this one")
	f.Var(&link, "link", "with --peers: their network's speed, as in 50Mbit; the fastest way to train there is chosen")
	f.StringVar(&cache, "cache", "", cacheUsage)
	o.cmd = cmd
	overrideFrom(o)
	f.BoolVar(&full, "full", false, "tune every parameter; the default if --from is a model's folder")
	o.records.add(cmd)
	override(o, "steps", "train.steps", "number of steps (default: chosen for the data)", f.Int)
	overrideLength(o)
	overrideStory(o)
	override(o, "seed", "train.seed", "random seed (default: 1)", f.Uint64)
	return cmd
}

// takesData checks that the arguments name files to train on. It rejects a run file, which would otherwise be mistaken
// for a training text.
func takesData(cmd *cobra.Command, args []string) error {
	if len(args) == 0 {
		return takes(1, "a file or folder to train on")(cmd, args)
	}
	if isRunFile(args) {
		return wrongInput{fmt.Errorf("%s looks like a run file: use `shoal up`, or write text:%[1]s to train on it", args[0])}
	}
	return nil
}

func isRunFile(args []string) bool {
	kind, path := runfile.CutSource(args[0])
	ext := strings.ToLower(filepath.Ext(path))
	return kind == "" && len(args) == 1 && (ext == ".yaml" || ext == ".yml")
}

func (a *app) train(o *overrides, n *nodeFlags, cfg shoal.Config, link bitRate) error {
	ctx, out := o.cmd.Context(), a.progressTo(n.json)
	header := trainHeader(o)
	path, run, found := rundir.FindChosen(header, n.checkpoint)
	if cfg.RunFile = run; run != nil {
		if found.InUse != nil { // before any advice to delete it
			return wrongInput{fmt.Errorf("this run is going on already: %w", found.InUse)}
		}
		if err := retell(o.cmd, path, header, run); err != nil {
			return err
		}
		parent := modelPaths{dir: run.Model.From, adapter: run.LoRA.From}
		if err := parent.find(o.cmd); err != nil {
			return err
		}
		run.Model.From, run.LoRA.From = parent.dir, parent.adapter
		dir, err := folderToGoOn(out, found, run)
		if err != nil {
			return err
		}
		cfg.Checkpoint, cfg.Resume = dir, true
		afresh := text.Line(checkpoint.HowToDiscard(dir))
		if found.Copy {
			afresh += " and move the original away"
		}
		fmt.Fprintf(out, "going on    from step %d of %d; to start afresh, %s\n", found.Step(), run.Train.Steps, afresh)
	} else {
		var err error
		if path, err = chooseRun(o, out, header, &cfg, link); err != nil {
			return err
		}
	}
	n.resumeCommand = func(dir string) string {
		return resumeLine(o.cmd, findUp(o.cmd), []string{rundir.Absolute(path)}, dir) +
			"\n            or run the same `shoal train` again, in this folder"
	}
	if run == nil {
		n.tellAfresh(out, cfg.RunFile, path)
	}
	fmt.Fprintf(out, "run file    %s\n\n", text.Line(path))
	if terminal(out) == 0 {
		fmt.Fprintln(out, "others can help with `shoal join` and the link below:")
	}
	err := a.node(ctx, n, cfg)
	if err == nil && (found.Own || found.Copy) && run.Checkpoint.Every == 0 {
		rundir.Remove(cfg.Checkpoint) // nobody has asked for that folder
	}
	if err != nil || n.json || n.model.dir == "" || !writesText(n.model) {
		return err
	}
	fmt.Fprintln(out)
	n.model.cfg = shoal.Config{Cache: cfg.Cache, Cores: cfg.Cores, Kernel: cfg.Kernel, Device: cfg.Device}
	return a.promptLoop(ctx, n.model)
}

// retell applies --about and --by to a run that goes on, since they decide nothing. It also keeps them in the run's
// file, unless the user has edited that.
func retell(cmd *cobra.Command, path, header string, run *shoal.RunFile) error {
	before := append([]byte(header), runfile.Marshal(*run)...)
	for name, words := range map[string]*string{"about": &run.About, "by": &run.By} {
		if f := cmd.Flag(name); f.Changed {
			*words = f.Value.String()
		}
	}
	after := append([]byte(header), runfile.Marshal(*run)...)
	if durable.Has(path, before) && !bytes.Equal(after, before) && run.Validate() == nil {
		return durable.Write(path, after, 0o666)
	}
	return nil
}

// trainHeader returns the first line of the run file that this command writes. It has all that decides the run, so the
// same command finds that file again. --peers is left out, because a run may go on with other peers.
func trainHeader(o *overrides) string {
	words := []string{"shoal", "train"}
	for _, name := range []string{"from", "adapter", "lora", "qlora", "full", "steps", "epochs", "context", "seed",
		"columns", "skip-bad"} {
		if f := o.cmd.Flags().Lookup(name); f.Changed {
			words = append(words, "--"+name+"="+fromAnywhere(name, f.Value.String()))
		}
	}
	for _, path := range *o.data {
		words = append(words, fromAnywhere("data", path))
	}
	return "# Chosen by: " + text.Line(commandLine(words...)) + "\n"
}

// chooseRun sets cfg.RunFile for a new run, says how long it will take, and returns the file in which it is stored.
func chooseRun(o *overrides, out io.Writer, header string, cfg *shoal.Config, link bitRate) (path string, err error) {
	ctx := o.cmd.Context()
	r, err := chooseRecipe(ctx, o, out, cfg.Memory)
	if err != nil {
		return "", err
	}
	cfg.RunFile = &r.Run
	if err := cfg.Check(); err != nil {
		return "", err
	}
	if err := showFirstSample(ctx, out, r.Run); err != nil {
		return "", err
	}
	if err := printForecast(ctx, out, r, cfg, link); err != nil {
		return "", err
	}
	content := append([]byte(header), runfile.Marshal(withNames(r.Run))...)
	if path, err = rundir.SaveRunFile(rundir.Name(r.Run.Name), content); err != nil {
		return "", wrongInput{fmt.Errorf("save the run file: %w: run this command in a folder that you can write to", err)}
	}
	return path, nil
}

func chooseRecipe(ctx context.Context, o *overrides, out io.Writer, memory int64) (*recipe.Recipe, error) {
	d := runfile.Read([]byte("{}"))
	run, err := o.apply("", d)
	if err != nil {
		return nil, err
	}
	if full, _ := o.cmd.Flags().GetBool("full"); full && run.LoRA.On() {
		return nil, wrongInput{fmt.Errorf("--full: %s is an adapter: first %s", *o.from, setting.Merge)}
	}
	if o.loraIfNamed && o.named && run.LoRA.On() && !d.Has("lora.base") {
		if err := chooseBase(ctx, out, d, memory); err != nil {
			return nil, setting.Wrap(ctx, err)
		}
	}
	r, err := recipe.Choose(ctx, d)
	if _, ok := errors.AsType[*recipe.NeedsParentError](err); ok {
		return nil, wrongInput{fmt.Errorf("%w: %s", err, needsParent)}
	}
	if err != nil {
		return nil, setting.Wrap(ctx, err)
	}
	return r, makePathsAbsolute(&r.Run)
}

// homeLink is the network that is assumed when a way to train must be chosen for lack of memory.
const homeLink = 50e6

// printForecast measures a few steps, and prints what will be trained and for how long. For several peers it chooses
// how they share the work, if it knows their link or if sharded steps don't fit.
func printForecast(ctx context.Context, w io.Writer, r *recipe.Recipe, cfg *shoal.Config, link bitRate) error {
	fmt.Fprintln(w, "measuring this machine's speed")
	planning := shoal.PlanConfig{RunFile: cfg.RunFile, Peers: cfg.Peers, Memory: cfg.Memory, Cores: cfg.Cores,
		Kernel: cfg.Kernel, Device: cfg.Device}
	p, err := shoal.MakePlan(ctx, planning)
	if err == nil && cfg.Peers > 1 && (link > 0 || !p.Fits) {
		way := proposal{cfg: planning, link: cmp.Or(link, homeLink), memory: byteSize(cfg.Memory)}
		if err = way.choose(ctx, w, cfg.RunFile); err == nil {
			p, err = shoal.MakePlan(ctx, planning)
		}
	}
	if err != nil {
		return err
	}
	model := fmt.Sprintf("%s; %s parameters to train", text.Line(p.Model), report.Grouped(p.ModelParameters, ","))
	printLabeled(w, "model", model)
	printLabeled(w, "time", timeInWords(r, p.StepSeconds, cfg.Peers))
	if cfg.Peers > 1 && link == 0 && p.Strategy != string(fsdp.Pipeline) {
		printLabeled(w, "network", "on Wi-Fi or over the internet, --link 50Mbit chooses a way that sends less")
	}
	if all := r.StepsPerEpoch(); r.Run.Train.Steps < all {
		fmt.Fprintf(w, "data        these steps see %d%% of it; --steps %d sees it all\n", 100*r.Run.Train.Steps/all, all)
	}
	return nil
}

// printLabeled breaks a long line between two words, which a terminal wouldn't.
func printLabeled(w io.Writer, label, words string) {
	fmt.Fprintln(w, labeled(label, strings.Join(wrapped(words, defaultWidth-12), labeled("\n", " "))))
}

// timeInWords says how long a run takes.
func timeInWords(r *recipe.Recipe, stepSeconds float64, peers int) string {
	where := "on this machine"
	if peers > 1 {
		where = fmt.Sprintf("on %d machines like this one, plus the time for the network", peers)
	}
	return fmt.Sprintf("%s in about %s %s", counted(r.Run.Train.Steps, "step"), roughly(r.Duration(stepSeconds)), where)
}

// roughly formats an estimate in a unit that keeps the rounding error small.
func roughly(d time.Duration) string {
	switch {
	case d < 100*time.Second:
		return counted(max(1, int(d.Seconds())), "second")
	case d < 10*time.Minute:
		return fmt.Sprintf("%.1f minutes", d.Minutes())
	case d < 100*time.Minute:
		return fmt.Sprintf("%.0f minutes", d.Minutes())
	}
	return fmt.Sprintf("%.1f hours", d.Hours())
}

// writesText reports whether a model can answer a prompt.
func writesText(paths modelPaths) bool {
	t, err := paths.open()
	if err != nil {
		return false
	}
	defer t.Close()
	return t.Continues()
}
