package cli

import (
	"errors"
	"fmt"
	"io"
	"strings"
	"unicode"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/text/runes"
	"golang.org/x/text/transform"

	"shoal"
	"shoal/internal/locate"
	"shoal/internal/text"
)

// modelPaths names the folder of a model, and that of its adapter if it has one.
type modelPaths struct {
	dir, adapter string
	cfg          shoal.Config // for Trained.Use
	onlyComputes bool         // the base's files aren't needed, if the cache has it in converted form
}

// find turns what the user has typed into folders. p.dir may be a folder, a name on Hugging Face, or an adapter. An
// adapter moves to p.adapter, and p.dir becomes its base.
func (p *modelPaths) find(cmd *cobra.Command) (err error) {
	p.dir, p.adapter, err = locate.Model(cmd.Context(), p.dir, p.adapter,
		locate.Options{Converted: p.onlyComputes, Notice: noticeOf(cmd)})
	if err != nil {
		return wrongInput{err}
	}
	return nil
}

func noticeOf(cmd *cobra.Command) func(string) {
	return func(line string) { fmt.Fprintln(cmd.ErrOrStderr(), text.Line(withFlags(line))) }
}

// addAdapterFlag adds --adapter to a command whose argument is the model, and calls find before the command runs.
func (p *modelPaths) addAdapterFlag(cmd *cobra.Command) {
	cmd.Flags().StringVar(&p.adapter, "adapter", "", "`folder` or name of a LoRA adapter for the model (default: none)")
	cmd.PreRunE = func(_ *cobra.Command, args []string) error {
		if p.dir = args[0]; p.adapter == "" && cmd.Flags().Changed("adapter") {
			return wrongInput{errors.New("--adapter: the folder's name is empty, give one or leave the flag out")}
		}
		return p.find(cmd)
	}
}

func (p modelPaths) open() (t *shoal.Trained, err error) {
	if p.adapter == "" {
		t, err = shoal.OpenTrained(p.dir)
	} else {
		t, err = shoal.OpenWithAdapter(p.dir, p.adapter)
	}
	if err == nil {
		if err = t.Use(p.cfg); err != nil {
			t.Close()
			return nil, err
		}
		return t, nil
	}
	return nil, p.refuse(err)
}

// refuse returns err as the user's mistake. If a folder holds checkpoints instead of a model, it says what to do.
func (p modelPaths) refuse(err error) error {
	for _, dir := range []string{p.dir, p.adapter} {
		if list, other := shoal.Checkpoints(dir); other == nil && len(list) > 0 {
			err = fmt.Errorf("%s has checkpoints: "+
				"`shoal checkpoint export %[1]s --out my-model/` writes the model of the newest one", dir)
		}
	}
	return wrongInput{err}
}

var defaultSampling = shoal.Sampling{Tokens: 200, Temperature: 0.8, Seed: 1}

// samplingFlags adds the flags that `sample` and `chat` share. Their defaults are the values in s.
func samplingFlags(f *pflag.FlagSet, s *shoal.Sampling) {
	f.IntVar(&s.Tokens, "tokens", s.Tokens, "maximum number of tokens to generate")
	f.Float64Var(&s.Temperature, "temperature", s.Temperature, "randomness; 0 always picks the likeliest token")
	f.IntVar(&s.TopK, "top-k", 0, "choose only among the k likeliest tokens (default: the model's, or all)")
	f.Float64Var(&s.TopP, "top-p", 0,
		"choose only among the likeliest tokens that add up to probability p (default: the model's, or all)")
	f.Uint64Var(&s.Seed, "seed", s.Seed, "random seed")
}

// advised returns s with the model's own settings for sampling, except those that flags set. f may be nil. Always
// picking the likeliest token needs none.
func (a *app) advised(t *shoal.Trained, s shoal.Sampling, f *pflag.FlagSet) (shoal.Sampling, error) {
	unset := func(flag string) bool { return f == nil || !f.Changed(flag) }
	if s.Check() != nil {
		return s, nil
	}
	if s.Temperature == 0 {
		if unset("temperature") && (s.TopK > 0 || s.TopP > 0 || !unset("seed")) {
			fmt.Fprintln(a.stderr, "(--top-k, --top-p and --seed change nothing without --temperature, such as 0.7)")
		}
		return s, nil
	}
	own, err := t.Advised(s)
	if err != nil {
		return s, wrongInput{err}
	}
	if unset("temperature") {
		s.Temperature = own.Temperature
	}
	if unset("top-k") {
		s.TopK = own.TopK
	}
	if unset("top-p") {
		s.TopP = own.TopP
	}
	return s, nil
}

// computeFlags adds the flags that choose what computes a trained model.
func computeFlags(f *pflag.FlagSet, cfg *shoal.Config) {
	f.IntVar(&cfg.Cores, "cores", 0, "number of cores to use (default: all)")
	f.StringVar(&cfg.Kernel, "kernel", "", kernelUsage)
	f.StringVar(&cfg.Device, "device", "", deviceUsage)
	f.StringVar(&cfg.Cache, "cache", "", cacheUsage)
}

// Printable removes control characters other than newlines and tabs, so that a model can't drive the terminal. It
// holds back an incomplete character until more bytes follow.
func Printable(w io.Writer) io.Writer {
	return transform.NewWriter(w, runes.Remove(runes.Predicate(func(r rune) bool {
		return unicode.IsControl(r) && r != '\n' && r != '\t'
	})))
}

// endLine ends a generated text, unless err says that generating it failed.
func endLine(w io.Writer, err error) error {
	if err == nil {
		_, err = fmt.Fprintln(w)
	}
	return err
}

func (a *app) sampleCommand() *cobra.Command {
	s := defaultSampling
	paths := modelPaths{onlyComputes: true}
	cmd := &cobra.Command{
		Use:        "sample MODEL",
		SuggestFor: []string{"generate", "complete", "infer", "predict"},
		Short:      "Continue a text with a trained language model",
		Long: "Continue a text with a language model. MODEL is a run's --out folder, an\n" +
			"adapter, or a folder or name from Hugging Face.\n" +
			"The same seed gives the same text.",
		Example: "  shoal sample my-model/ --prompt 'To be' --tokens 200",
		Args:    takes(1, "the folder of a trained model"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			t, err := paths.open()
			if err != nil {
				return err
			}
			defer t.Close()
			if s, err = a.advised(t, s, cmd.Flags()); err != nil {
				return err
			}
			out := a.stdout // a pipe gets the exact bytes
			if isTerminal(out) {
				out = Printable(out)
			}
			return endLine(out, t.Sample(cmd.Context(), out, s))
		},
	}
	cmd.Flags().StringVar(&s.Prompt, "prompt", "", "text to continue (default: the beginning of a line or text)")
	samplingFlags(cmd.Flags(), &s)
	computeFlags(cmd.Flags(), &paths.cfg)
	paths.addAdapterFlag(cmd)
	return cmd
}

func (a *app) evalCommand() *cobra.Command {
	var files []string
	var other bool
	var records recordFlags
	paths := modelPaths{onlyComputes: true}
	cmd := &cobra.Command{
		Use:        "eval MODEL",
		SuggestFor: []string{"evaluate", "validate", "score"},
		Short:      "Evaluate a trained model on held-out samples",
		Example: "  shoal eval my-model/ --data text:FILE\n" +
			"  shoal eval my-model/ --data text:ANOTHER --other-data",
		Args: takes(1, "the folder of a trained model"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			t, err := paths.open()
			if err != nil {
				return err
			}
			defer t.Close()
			t.OtherData, t.Columns, t.SkipBad = other, records.columns, records.skipBad
			cfg := paths.cfg
			cfg.Files = strings.Join(files, "\n")
			cfg.OnNotice = func(notice string) { fmt.Fprintln(a.stderr, text.Line(withFlags(notice))) }
			e, err := t.Evaluate(cmd.Context(), cfg)
			if err != nil {
				return err
			}
			if e.OtherData != "" {
				fmt.Fprintf(a.stdout, "other data  differs from the training data: %s\n", e.OtherData)
			}
			fmt.Fprintf(a.stdout, "accuracy    %.2f%% of %d held-out labels, loss %.4f\n", 100*e.Accuracy, e.Labels, e.Loss)
			return nil
		},
	}
	cmd.Flags().StringArrayVar(&files, "data", nil, dataUsage)
	records.add(cmd)
	cmd.Flags().BoolVar(&other, "other-data", false, "allow --data to differ from the training data")
	computeFlags(cmd.Flags(), &paths.cfg)
	paths.addAdapterFlag(cmd)
	return cmd
}
