package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"shoal/internal/source"
	"shoal/runfile"
)

// dataUsage explains --data where a run's files are named.
var dataUsage = "`where` this machine has the run's files, if it learns from files: a path, or " + runfile.Places()

// overrideData adds the flag that sets data.source and data.path.
func overrideData(o *overrides) {
	o.data = o.cmd.Flags().StringArray("data", nil, "what to learn from, in place of data.`source` and data.path of the run file: digits, a path, or "+
		runfile.Places()+"; several texts are named one by one")
}

// setData has d learn from what --data names, if it names something, by a model that suits it.
func setData(ctx context.Context, d *runfile.Draft, data []string) error {
	var kind string
	var paths []string
	for _, text := range data {
		k, path := runfile.CutSource(text)
		if k != "" && kind != "" && k != kind {
			return wrongInput{fmt.Errorf("--data: %s and %s are not learned together, give one kind of data", kind, k)}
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
			if kind, err := source.Guess(paths); err == nil { // what can't be opened is told when it is
				d.DefaultSource(kind)
			}
		}
	case kind == "" && was.Source == "tokens": // they may be numbers that look like a text
		d.Set("data.path", strings.Join(paths, "\n"))
	case kind == "":
		kind, err := source.Guess(paths)
		if errors.Is(err, fs.ErrNotExist) {
			err = fmt.Errorf("--data: %.200q is no file or folder here, and no data.source: give digits, a path, or %s", strings.Join(data, " "), runfile.Places())
		}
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
	if now := d.Data(); now.Width != 8 { // any bytes
		if fit, err := source.Fit(ctx, now.Source, paths); err == nil { // as above
			d.Fit(fit)
		}
	}
	return nil
}

// expand lists the files that a pattern stands for: shells leave it alone behind text:.
func expand(path string) []string {
	if _, err := os.Stat(path); err != nil && strings.ContainsAny(path, "*?[") {
		if list, err := filepath.Glob(path); err == nil && len(list) > 0 {
			return list
		}
	}
	return []string{path}
}

// takesMoreData takes no arguments but those that a shell makes of --data *.txt.
func takesMoreData(cmd *cobra.Command, args []string) error {
	if cmd.Flags().Changed("data") {
		return nil
	}
	return takes(0, "")(cmd, args)
}

// takesRunFile wants a run file, but not if --data says what to learn from: the rest then has its defaults.
func takesRunFile(cmd *cobra.Command, args []string) error {
	if len(args) == 0 && cmd.Flags().Changed("data") {
		return nil
	}
	return takes(1, "a run file (`shoal init` prints one) or --data")(cmd, args)
}

// first is the first argument, or "".
func first(args []string) string {
	if len(args) == 0 {
		return ""
	}
	return args[0]
}
