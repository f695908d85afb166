package main

import (
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"shoal"
)

// openTrained opens the model in dir. If dir is a checkpoint folder or a file, the error says what to do instead.
func openTrained(dir string) (*shoal.Trained, error) {
	t, err := shoal.OpenTrained(dir)
	if err == nil {
		return t, nil
	}
	if list, other := shoal.Checkpoints(dir); other == nil && len(list) > 0 {
		err = fmt.Errorf("%s has checkpoints: "+
			"`shoal checkpoint export %[1]s --out my-model/` writes the model of the newest one", dir)
	} else if file, other := os.Stat(dir); other == nil && !file.IsDir() {
		err = fmt.Errorf("%s is a file: give the folder that it is in", dir)
	}
	return nil, wrongInput{err}
}

func (a *app) sampleCommand() *cobra.Command {
	s := shoal.Sampling{}
	cmd := &cobra.Command{
		Use:        "sample DIR",
		SuggestFor: []string{"generate", "chat", "complete", "infer", "predict"},
		Short:      "Continue a text with a trained language model",
		Long: "Continue a text with a trained byte-level language model. DIR is the --out\n" +
			"folder of `up`, `join` or `testnet`. The same seed gives the same text.",
		Example: "  shoal sample my-model/ --prompt 'To be' --tokens 200",
		Args:    takes(1, "the folder of a trained model"),
		RunE: func(cmd *cobra.Command, args []string) error {
			t, err := openTrained(args[0])
			if err != nil {
				return err
			}
			defer t.Close()
			if err := t.Sample(cmd.Context(), a.stdout, s); err != nil {
				return err
			}
			fmt.Fprintln(a.stdout)
			return nil
		},
	}
	f := cmd.Flags()
	f.StringVar(&s.Prompt, "prompt", "", "text to continue (default: the beginning of a line)")
	f.IntVar(&s.Tokens, "tokens", 200, "number of bytes to generate")
	f.Float64Var(&s.Temperature, "temperature", 0.8, "randomness; 0 always picks the likeliest byte")
	f.IntVar(&s.TopK, "top-k", 0, "choose only among the k likeliest bytes (default: all)")
	f.Uint64Var(&s.Seed, "seed", 1, "random seed")
	return cmd
}

func (a *app) evalCommand() *cobra.Command {
	var cfg shoal.Config
	var files []string
	var other bool
	cmd := &cobra.Command{
		Use:        "eval DIR",
		SuggestFor: []string{"evaluate", "validate", "score"},
		Short:      "Evaluate a trained model on held-out samples",
		Example: "  shoal eval my-model/ --data text:FILE\n" +
			"  shoal eval my-model/ --data text:ANOTHER --other-data",
		Args: takes(1, "the folder of a trained model"),
		RunE: func(cmd *cobra.Command, args []string) error {
			t, err := openTrained(args[0])
			if err != nil {
				return err
			}
			defer t.Close()
			t.OtherData = other
			cfg.Files = strings.Join(files, "\n")
			cfg.OnNotice = func(text string) { fmt.Fprintln(a.stderr, withFlags(text)) }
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
	cmd.Flags().BoolVar(&other, "other-data", false, "allow --data to differ from the training data")
	cmd.Flags().IntVar(&cfg.Cores, "cores", 0, "number of cores to use (default: all)")
	cmd.Flags().StringVar(&cfg.Kernel, "kernel", "", kernelUsage)
	cmd.Flags().StringVar(&cfg.Device, "device", "", deviceUsage)
	return cmd
}
