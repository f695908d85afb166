package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"shoal/internal/checkpoint"
	"shoal/internal/data"
	"shoal/internal/source"
	"shoal/runfile"
)

// dataUsage is the help text of --data for commands that only need to locate a run's files.
var dataUsage = "`location` of the run's data files on this machine: a path, or " + runfile.Places()

// overrideData adds the flag that sets data.source and data.path.
func overrideData(o *overrides) {
	o.data = o.cmd.Flags().StringArray("data", nil,
		"training data, overriding data.`source` and data.path: digits, a path, or "+runfile.Places()+
			"; repeat the flag for several texts")
	o.records.add(o.cmd)
}

// recordFlags are the flags that say how tables and JSON records are read.
type recordFlags struct {
	columns string
	skipBad bool
}

func (r *recordFlags) add(cmd *cobra.Command) {
	cmd.Flags().StringVar(&r.columns, "columns", "",
		"the columns or keys to learn, as `QUESTION,ANSWER` (default: the usual names)")
	cmd.Flags().BoolVar(&r.skipBad, "skip-bad", false, "leave out records that can't be read, instead of stopping")
}

func (r *recordFlags) apply(d *runfile.Draft) {
	if r.columns != "" {
		d.Set("data.columns", r.columns)
	}
	if r.skipBad {
		d.Set("data.skip_bad", true)
	}
}

// began returns the data of the run that the command resumes, or nil. An earlier release may have read it differently.
func (o *overrides) began() *data.Identity {
	dir, _ := o.cmd.Flags().GetString("checkpoint") // not every command has these flags
	if resume, _ := o.cmd.Flags().GetBool("resume"); !resume || dir == "" {
		return nil
	}
	return checkpoint.DataOf(dir)
}

// findData fails if a file that the user has named isn't there. It is called before a model is fetched in vain.
func (o *overrides) findData(d *runfile.Draft) error {
	if kind := d.Data().Source; o.data == nil || o.began() != nil || kind == "tokens" || kind == "chat" {
		return nil // these don't always open the files
	}
	for _, given := range *o.data {
		kind, path := runfile.CutSource(given)
		if _, err := os.Stat(expand(path)[0]); kind != "" || !errors.Is(err, fs.ErrNotExist) {
			continue
		}
		whole := strings.Join(*o.data, " ")
		switch _, err := os.Stat(whole); {
		case err == nil:
			return fmt.Errorf("there is no file %.200q: a name with spaces needs quotes, as in %s", path, commandLine(whole))
		case o.cmd.Flags().Changed("data"):
			return fmt.Errorf("--data: %.200q is not a file, a folder or a data.source: give digits, a path, or %s",
				path, runfile.Places())
		}
		return fmt.Errorf("there is no file or folder %.200q: check the name, and the folder that you are in", path)
	}
	return nil
}

// setData applies the values of --data, if any, to d and fits the model to the data.
func (o *overrides) setData(d *runfile.Draft) error {
	data := *o.data
	var kind string
	var paths []string
	for _, text := range data {
		k, path := runfile.CutSource(text)
		if k != "" && kind != "" && k != kind {
			return wrongInput{fmt.Errorf("--data: %s and %s can't be mixed, give one kind of data", kind, k)}
		}
		if kind = cmp.Or(k, kind); path != "" {
			paths = append(paths, expand(path)...)
		}
	}
	if kind == "text" && len(paths) > 1 {
		kind = "texts"
	}
	switch was := d.Data(); {
	case len(data) == 0:
		if paths = was.Paths(); was.Source == "" && len(paths) > 0 {
			switch kind, err := o.guessSource(d, paths); {
			case err == nil:
				d.DefaultSource(kind)
			case errors.Is(err, errRecords): // other errors are reported when the run opens the files
				return wrongInput{err}
			}
		}
	case kind == "" && (was.Source == "tokens" || was.Source == "chat" && source.IsRecords(paths)):
		// These may look like text, so don't guess.
		d.Set("data.path", strings.Join(paths, "\n"))
	case kind == "":
		kind, err := o.guessSource(d, paths)
		if err != nil {
			return wrongInput{err}
		}
		d.Set("data.source", kind)
		d.Set("data.path", strings.Join(paths, "\n"))
	default:
		d.Set("data.source", kind)
		if len(paths) > 0 {
			d.Set("data.path", strings.Join(paths, "\n"))
		}
	}
	o.records.apply(d)
	if now := d.Data(); now.Width != 8 { // width 8 accepts any bytes
		if fit, err := source.Fit(o.cmd.Context(), now.Source, paths); err == nil { // errors are reported later, as above
			d.Fit(fit)
		}
	}
	return nil
}

var errRecords = errors.New("records need a model that already knows the language")

// guessSource returns the data.source that suits the files. Only a pretrained model can learn chats as chats.
func (o *overrides) guessSource(d *runfile.Draft, paths []string) (kind string, err error) {
	if began := o.began(); began != nil && began.Reading == 0 { // earlier releases took records for text
		return began.Kind, nil
	}
	if o.records.columns != "" || d.Data().Columns != "" || source.IsChat(paths) {
		kind = "chat"
	} else if kind, err = source.Guess(paths); err != nil {
		return "", err
	}
	if kind == "chat" && d.From() == "" {
		return "", fmt.Errorf("%s: %w: %s; or give it as text:FILE to learn it as raw text",
			paths[0], errRecords, needsParent)
	}
	return kind, nil
}

const needsParent = "start from a trained model with --from FOLDER or its name on Hugging Face, " +
	"as in --from HuggingFaceTB/SmolLM2-135M-Instruct"

// expand expands a glob pattern, because shells don't do that after a prefix such as "text:".
func expand(path string) []string {
	if _, err := os.Stat(path); err != nil && strings.ContainsAny(path, "*?[") {
		if list, err := filepath.Glob(path); err == nil && len(list) > 0 {
			return list
		}
	}
	return []string{path}
}

// takesMoreData accepts arguments only with --data, because a shell expands --data *.txt into several words.
func takesMoreData(cmd *cobra.Command, args []string) error {
	if cmd.Flags().Changed("data") {
		return nil
	}
	return takes(0, "")(cmd, args)
}

// takesRunFile requires a run file unless --data or --from is given. The other settings then keep their defaults.
func takesRunFile(cmd *cobra.Command, args []string) error {
	if len(args) == 0 && (cmd.Flags().Changed("data") || cmd.Flags().Changed("from")) {
		return nil
	}
	return takes(1, "a run file (`shoal init` prints one) or --data")(cmd, args)
}

// first returns the first argument, or "".
func first(args []string) string {
	if len(args) == 0 {
		return ""
	}
	return args[0]
}
