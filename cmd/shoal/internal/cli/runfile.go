package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"shoal"
	"shoal/cmd/shoal/internal/rundir"
	"shoal/internal/family"
	"shoal/internal/hub"
	"shoal/internal/locate"
	"shoal/internal/setting"
	"shoal/internal/task"
	"shoal/internal/text"
	"shoal/runfile"
)

func (a *app) initCommand() *cobra.Command {
	var o *overrides
	var network proposal
	cmd := &cobra.Command{
		Use:        "init",
		SuggestFor: []string{"config", "new", "template"},
		Short:      "Print a run file with a comment on every key",
		Long: "Print a run file with a comment on every key. Use it as it is, or edit it first.\n" +
			"With --data, the run file is set up to train on that data. With --from, it\n" +
			"fine-tunes that model instead of starting from scratch. With --lora or --qlora,\n" +
			"it trains only small adapters, which need far less memory and network.\n" +
			"With --from and --peers, it chooses a batch that keeps that many peers busy.\n" +
			"With --link and --peers, it chooses the way to train that is fastest there.",
		Example: "  shoal init > run.yaml\n" +
			"  shoal init --data my.txt > run.yaml\n" +
			"  shoal init --data my.txt --link 20Mbit --peers 4 > homes.yaml\n" +
			"  shoal init --from OWNER/NAME --data chat:examples/log.jsonl > tune.yaml\n" +
			"  shoal init --from smol --data chat:examples/log.jsonl --lora > tune.yaml\n" +
			"  shoal init --model gpt > run.yaml     # pass --data to up or testnet later",
		Args: takes(0, ""),
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := checkPeers(network.cfg.Peers); err != nil {
				return err
			}
			o.peers = network.cfg.Peers
			r, err := a.runFile("", o)
			if err != nil {
				return err
			}
			if err := makePathsAbsolute(r); err != nil {
				return err
			}
			if r.Data.Source != "digits" {
				r.Name = nameFor(&r.Data)
			}
			if r.Data.Path != "" || r.Model.From != "" && !r.Data.Files() {
				notes, err := shoal.CheckData(cmd.Context(), *r)
				if err != nil {
					return err
				}
				for _, note := range notes {
					fmt.Fprintln(a.stderr, text.Line(note))
				}
			}
			if err := network.apply(a, o, r); err != nil {
				return err
			}
			_, err = a.stdout.Write(runfile.Marshal(withNames(*r)))
			return err
		},
	}
	o = addOverrides(cmd)
	addNetworkFlags(cmd, &network.cfg, &network.link)
	cmd.Flags().Var(&network.memory, "memory",
		"with --link: memory that each peer offers, as in 4GiB (default: this machine's default offer)")
	return cmd
}

// makePathsAbsolute lets the run file be saved in any folder.
func makePathsAbsolute(r *shoal.RunFile) error {
	paths := r.Data.Paths()
	for i, path := range paths {
		// An MNIST path may be a prefix of the file names, so it need not exist.
		if _, err := os.Stat(path); err != nil && r.Data.Source != "mnist" {
			return wrongInput{fmt.Errorf("--data: %w", err)}
		}
		paths[i] = rundir.Absolute(path)
	}
	r.Data.Path, r.Model.From = strings.Join(paths, "\n"), rundir.Absolute(r.Model.From)
	r.LoRA.From = rundir.Absolute(r.LoRA.From)
	return nil
}

// nameFor derives a run's name from its first data file or folder, using only the allowed characters. It falls back to
// the kind of data.
func nameFor(d *runfile.Data) string {
	var base string
	if paths := d.Paths(); len(paths) > 0 {
		base = filepath.Base(paths[0])
	}
	name := strings.Map(func(r rune) rune {
		if r > '~' || !strings.ContainsRune("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_", r) {
			return '-'
		}
		return r
	}, latin(strings.TrimSuffix(base, filepath.Ext(base))))
	return cmp.Or(strings.Trim(name[:min(len(name), runfile.MaxName)], "-"), d.Source)
}

// runFile reads the run file at path and applies the flags to it. "-" means stdin, and "" means the default run.
func (a *app) runFile(path string, o *overrides) (*shoal.RunFile, error) {
	d := runfile.Read([]byte("{}"))
	if path != "" {
		var err error
		if d, err = a.readRunFile(path); err != nil {
			return nil, err
		}
	}
	return o.apply(path, d)
}

func (a *app) readRunFile(path string) (*runfile.Draft, error) {
	in := a.stdin
	if path != "-" {
		f, err := os.Open(path)
		if err != nil {
			return nil, wrongInput{fmt.Errorf("run file: %w", err)}
		}
		defer f.Close()
		in = f
	}
	text, err := io.ReadAll(io.LimitReader(in, runfile.MaxBytes+1))
	if err != nil {
		return nil, wrongInput{fmt.Errorf("run file %s: %w", path, err)}
	}
	d := runfile.Read(text)
	from, adapter := d.From(), d.Adapter()
	d.MapPaths(func(files string) string {
		files, wrong := expandHome(files)
		if wrong != nil {
			err = wrong
		}
		if path == "-" || files == "" || filepath.IsAbs(files) {
			return files
		}
		return filepath.Join(filepath.Dir(path), files)
	})
	for key, is := range map[string][2]string{"model.from": {from, d.From()}, "lora.from": {adapter, d.Adapter()}} {
		if _, missing := os.Lstat(is[1]); missing != nil && hub.IsName(is[0]) { // a folder beside the file wins
			d.Set(key, is[0])
		}
	}
	return d, err
}

// faultyFile lists every problem in a run file and in the flags that override its keys.
type faultyFile struct {
	path string // "-" for stdin, "" for the flags alone
	runfile.Faults
}

func (f faultyFile) Error() string {
	if f.path == "" {
		return f.Faults.Error()
	}
	return f.where() + ": " + f.Faults.Error()
}

func (f faultyFile) where() string {
	switch f.path {
	case "":
		return "the flags"
	case "-":
		return "stdin"
	}
	return f.path
}

// maxProblems limits how many of a run file's problems are printed.
const maxProblems = 20

// list formats the problems, one per line.
func (f faultyFile) list() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%d faults in %s:\n", len(f.Faults), text.Line(f.where()))
	for _, one := range f.Faults[:min(maxProblems, len(f.Faults))] {
		fmt.Fprintf(&b, "  %s\n", text.Line(one.String()))
	}
	if more := len(f.Faults) - maxProblems; more > 0 {
		fmt.Fprintf(&b, "  and %d more\n", more)
	}
	return b.String()
}

// overrides holds the flags that override keys of the run file.
type overrides struct {
	set  []func(*runfile.Draft) // one per flag, except --data and --from
	data *[]string              // the values of --data; nil if the command has no such flag
	from *string                // the same for --from
	cmd  *cobra.Command

	adapter     string
	lora, qlora bool
	records     recordFlags

	noWeights   bool // the command never reads the parent's weights
	onlyData    bool // it only looks at the samples
	loraIfNamed bool // it trains adapters if the parent is given by name
	named       bool // apply has found that the parent is

	peers  int          // if positive, the command writes a new run file for this many peers; see task.Choose
	survey *task.Survey // what apply has then found out about the data; may be nil
}

// override adds a flag that sets a key of the run file.
func override[T any](o *overrides, name, key, help string, register func(name string, zero T, help string) *T) {
	var zero T
	value := register(name, zero, help)
	o.set = append(o.set, func(d *runfile.Draft) {
		if o.cmd.Flags().Changed(name) {
			d.Set(key, *value)
		}
	})
}

// overrideFrom adds the flags that set model.from and say how that model is fine-tuned.
func overrideFrom(o *overrides) {
	o.from = o.cmd.Flags().String("from", "", "`folder` or name on Hugging Face of what to start from, "+
		"overriding model.from: a model, an adapter or a checkpoint")
	o.cmd.Flags().StringVar(&o.adapter, "adapter", "",
		"`folder` or name of an adapter to train further, if --from is its base (default: none)")
	o.cmd.Flags().BoolVar(&o.lora, "lora", false, "train LoRA adapters and leave the model in --from as it is")
	o.cmd.Flags().BoolVar(&o.qlora, "qlora", false, "like --lora, but keep the model in 4 bits")
}

// overrideLength adds the flags that say how long a run and its samples are.
func overrideLength(o *overrides) {
	f := o.cmd.Flags()
	override(o, "epochs", "train.epochs", "`passes` over the data, instead of --steps", f.Float64)
	override(o, "context", "model.context", "the most `tokens` in a sample; longer chats are cut or left out", f.Int)
}

// overrideStory adds the flags that tell people about the run.
func overrideStory(o *overrides) {
	f := o.cmd.Flags()
	override(o, "about", "about", "one `line` that says what the run is for, on its page and in its report", f.String)
	override(o, "by", "by", "`who` asks for help, on the run's page and in its report", f.String)
}

// applyLoRA applies --lora and --qlora.
func (o *overrides) applyLoRA(d *runfile.Draft) error {
	asked := o.lora || o.qlora
	if !asked && !(o.loraIfNamed && o.named) {
		return nil
	}
	if d.From() == "" {
		return wrongInput{task.ErrNoBase}
	}
	if parent, err := task.FindParent(d.From()); err == nil && !parent.Model.Language() { // FineTune reports any error
		if !asked {
			return nil
		}
		return wrongInput{fmt.Errorf("only a language model can have an adapter, and %s classifies images: "+
			"leave out --lora and --qlora", d.From())}
	}
	if d.Adapter() == "" { // an adapter has its own rank
		d.UseLoRA()
	}
	if o.qlora {
		d.Set("lora.base", "nf4")
	}
	return nil
}

func addOverrides(cmd *cobra.Command) *overrides {
	o, f := &overrides{cmd: cmd}, cmd.Flags()
	overrideData(o)
	override(o, "model", "model.type", "override model.`type`: "+family.TypesInWords(), f.String)
	overrideFrom(o)
	override(o, "steps", "train.steps", "override train.steps; also caps train.warmup", f.Int)
	overrideLength(o)
	overrideStory(o)
	override(o, "batch", "train.batch", "override train.batch; also caps train.microbatch", f.Int)
	override(o, "islands", "train.islands", "override train.islands: `slices` of each batch that train separately", f.Int)
	override(o, "seed", "train.seed", "override train.seed", f.Uint64)
	override(o, "strategy", "mesh.strategy", "override mesh.`strategy`: fsdp, zero2, zero1, ddp, pipeline or central",
		f.String)
	override(o, "reshard", "mesh.reshard", "override mesh.`reshard`: auto, true or false", f.String)
	override(o, "recompute", "mesh.recompute", "override mesh.`recompute`: auto, always or never", f.String)
	override(o, "packing", "wire.packing", "override wire.`packing`: auto, on or off", f.String)
	override(o, "checkpoint-every", "checkpoint.every", "override checkpoint.every: `steps` between checkpoints", f.Int)
	return o
}

// apply applies the flags to d, which was read from path, and returns the validated run file.
func (o *overrides) apply(path string, d *runfile.Draft) (*shoal.RunFile, error) {
	if o.from != nil && o.cmd.Flags().Changed("from") { // first, because it affects how data is read
		if *o.from == "" {
			return nil, wrongInput{errors.New("--from: the folder's name is empty, give one or leave the flag out")}
		}
		d.Set("model.from", *o.from)
	}
	if o.adapter != "" {
		d.Set("lora.from", o.adapter)
	}
	if err := o.findData(d); err != nil {
		return nil, wrongInput{err}
	}
	if err := o.findParent(path, d); err != nil {
		return nil, err
	}
	if o.data != nil {
		if err := o.setData(d); err != nil {
			return nil, err
		}
		// Name the run after its data. Runs that earlier releases accepted keep their names, so that their checkpoints
		// still match.
		if data := d.Data(); path == "" && !slices.Contains([]string{"", "digits", "mnist"}, data.Source) &&
			!o.cmd.Flags().Changed("model") {
			d.DefaultName(nameFor(&data))
		}
	}
	if o.cmd != nil && o.cmd.Flags().Changed("steps") && o.cmd.Flags().Changed("epochs") {
		return nil, wrongInput{errors.New("--steps and --epochs both say how long to train: leave one out")}
	}
	for _, set := range o.set {
		set(d)
	}
	if err := o.applyLoRA(d); err != nil {
		return nil, err
	}
	if d.From() != "" {
		var err error
		if o.peers > 0 {
			o.survey, err = task.Choose(o.cmd.Context(), d, o.peers, o.cmd.Flags().Changed("link"))
		} else {
			err = task.FineTune(o.cmd.Context(), d, o.began())
		}
		if err != nil {
			return nil, setting.Wrap(o.cmd.Context(), err)
		}
		if data := d.Data(); data.Path != "" {
			d.DefaultName(nameFor(&data))
		}
	}
	r, err := d.Run()
	var faults runfile.Faults
	if errors.As(err, &faults) {
		for i := range faults {
			if f := &faults[i]; path != "" && f.Key == "data.source" && f.Line == 0 { // the value came from --data
				f.Problem += "; `shoal init --data` prints a run file for this data"
			}
		}
		return nil, wrongInput{faultyFile{path, faults}}
	}
	if r.Model.Type == runfile.Custom {
		return nil, wrongInput{errors.New("custom means that a Go program supplies the model and the data: " +
			"start the run from that program, as examples/ownmodel does")}
	}
	if r.LoRA.On() && r.Model.From != "" {
		locate.Remember(o.cmd.Context(), r.Model.From)
	}
	if r.Train.Epochs > 0 && (r.Data.Path != "" || !r.Data.Files()) { // the commands show and compare the steps
		t, err := task.New(o.cmd.Context(), r, task.Inputs{DataOnly: true, Original: o.began()})
		if err != nil {
			return nil, setting.Wrap(o.cmd.Context(), err)
		}
		r.Train = t.Run.Train
		t.Close()
	}
	return &r, nil
}
