package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"shoal/cmd/shoal/internal/rundir"
	"shoal/internal/locate"
	"shoal/internal/pretrained"
	"shoal/internal/text"
	"shoal/report"
)

func (a *app) exportCommand() *cobra.Command {
	var out, dtype string
	var gguf bool
	var paths modelPaths
	cmd := &cobra.Command{
		Use:        "export MODEL --gguf",
		SuggestFor: []string{"convert", "gguf", "ollama", "quantize"},
		Short:      "Write a model for ollama and llama.cpp",
		Long: "Write a language model as one GGUF file, with a Modelfile for ollama. MODEL is a\n" +
			"run's --out folder, an adapter, or a folder or name from Hugging Face. An\n" +
			"adapter is merged into its base on the way.",
		Example: "  shoal export tuned --gguf\n" +
			"  shoal export tuned --gguf --dtype q8_0 --out small/\n" +
			"  shoal export smol --adapter tuned --gguf",
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 && !gguf { // before a model is fetched in vain
				return wrongInput{errors.New("name the format: add --gguf, or use `shoal merge` for Hugging Face's")}
			}
			return takes(1, "a model or an adapter")(cmd, args)
		},
		RunE: func(cmd *cobra.Command, _ []string) error {
			name := paths.ollamaName()
			t, err := paths.open()
			if err != nil {
				return err
			}
			defer t.Close()
			t.DType = strings.ToLower(dtype)
			done, err := t.ExportGGUF(cmd.Context(), cmp.Or(out, name+ggufSuffix), a.bars.Notice)
			if err != nil {
				return err
			}
			fmt.Fprintf(a.stdout, "model       %s (%s)\n", done.GGUF, report.Bytes(done.Bytes))
			program := "llama-completion"
			if chats, _ := t.Chats(); chats {
				program = "llama-cli"
			}
			words := []string{program, "-m", done.GGUF}
			if system := llamaEscapes.Replace(t.System()); system != text.Line(system) {
				a.bars.Notice("the model's system text can't be shown here: give it to llama.cpp with -sysf FILE")
			} else if system != "" {
				words = append(words, "-sys", system)
			}
			fmt.Fprintf(a.stdout, "llama.cpp   %s\n", commandLine(words...))
			if done.Modelfile != "" {
				printCommands(a.stdout, "ollama", ollamaCommands(name, done.Modelfile)...)
			}
			return nil
		},
	}
	f := cmd.Flags()
	f.BoolVar(&gguf, "gguf", false, "write the GGUF format")
	f.StringVar(&out, "out", "", "`folder` for the two files (default: the model's name, and "+ggufSuffix+")")
	f.StringVar(&dtype, "dtype", "bf16", "number `format` of the weights: bf16, or q8_0 for about half the size")
	f.StringVar(&paths.cfg.Cache, "cache", "", cacheUsage)
	paths.addAdapterFlag(cmd)
	return cmd
}

const ggufSuffix = "-gguf"

// llama.cpp resolves these in its arguments.
var llamaEscapes = strings.NewReplacer(`\`, `\\`, "\n", `\n`, "\r", `\r`, "\t", `\t`)

var notForOllama = regexp.MustCompile(`[^a-z0-9_.]+`)

// ollamaName returns a name for the model that ollama accepts.
func (p modelPaths) ollamaName() string {
	name := cmp.Or(p.adapter, p.dir)
	if onHub := locate.Name(name); onHub != name {
		name, _, _ = strings.Cut(onHub, "@")
	}
	name = notForOllama.ReplaceAllString(strings.ToLower(filepath.Base(rundir.Absolute(name))), "-")
	return cmp.Or(strings.Trim(name[:min(len(name), 60)], "-._"), "model")
}

func ollamaCommands(name, modelfile string) []string {
	return []string{commandLine("ollama", "create", name, "-f", modelfile), commandLine("ollama", "run", name)}
}

// printOllama prints the commands that get a model into ollama. It prints nothing if they wouldn't work.
func printOllama(w io.Writer, paths modelPaths) {
	if paths.dir == "" { // this machine lacks the base's files, so it must be able to fetch them
		if about, err := pretrained.ReadLineage(os.DirFS(paths.adapter)); err != nil || about.Revision == "" {
			return
		}
	}
	t, err := paths.open()
	if err != nil {
		return
	}
	defer t.Close()
	if t.CheckOllama() != nil {
		return
	}
	export := slices.Concat([]string{Invoked(), "export"}, paths.words(), []string{"--gguf"})
	name := paths.ollamaName()
	printCommands(w, "ollama", append([]string{commandLine(export...)},
		ollamaCommands(name, filepath.Join(name+ggufSuffix, "Modelfile"))...)...)
}

// printCommands prints one command per line, in the column of a run's results.
func printCommands(w io.Writer, label string, commands ...string) {
	for _, command := range commands {
		fmt.Fprintf(w, "%-12s%s\n", label, command)
		label = ""
	}
}
