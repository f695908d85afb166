package cli

import (
	"cmp"
	"errors"

	"github.com/spf13/cobra"
)

func (a *app) mergeCommand() *cobra.Command {
	var out, dtype string
	var paths modelPaths
	cmd := &cobra.Command{
		Use:        "merge [BASE] ADAPTER --out FOLDER",
		SuggestFor: []string{"fuse", "combine"},
		Short:      "Merge a LoRA adapter into its base model",
		Long: "Add a LoRA adapter to the model that it was trained on, and write the result as\n" +
			"a whole model in Hugging Face's format. ADAPTER is a run's --out folder or an\n" +
			"adapter from peft. Without BASE, the model that the adapter names is used.",
		Example: "  shoal merge tuned --out whole/\n  shoal merge smol tuned --out whole/",
		Args: func(cmd *cobra.Command, args []string) error {
			return takes(min(max(1, len(args)), 2), "the folder of an adapter")(cmd, args)
		},
		RunE: func(cmd *cobra.Command, args []string) error {
			if out == "" {
				return wrongInput{errors.New("--out: give a folder for the merged model")}
			}
			if args[len(args)-1] == "" {
				return wrongInput{errors.New("the name of the adapter's folder is empty")}
			}
			paths.dir, paths.adapter = args[0], cmp.Or(first(args[1:]), paths.adapter)
			if err := paths.find(cmd); err != nil {
				return err
			}
			if paths.adapter == "" {
				return paths.refuse(errors.New(args[0] + " is no adapter: give the folder of one, after its base if you like"))
			}
			t, err := paths.open()
			if err != nil {
				return err
			}
			defer t.Close()
			t.DType = dtype
			if err := t.Merge(cmd.Context(), out, a.bars.Notice); err != nil {
				return err
			}
			printModel(a.stdout, modelPaths{dir: out}, "")
			return nil
		},
	}
	cmd.Flags().StringVar(&out, "out", "", "`folder` for the merged model")
	cmd.Flags().StringVar(&dtype, "dtype", "fp32", "number `format` of the weights: fp32, or bf16 for half the size")
	cmd.Flags().StringVar(&paths.cfg.Cache, "cache", "", cacheUsage)
	cmd.Flags().StringVar(&paths.adapter, "adapter", "", "the adapter's `folder` or name, if the argument is BASE")
	return cmd
}
