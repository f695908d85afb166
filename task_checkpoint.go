package shoal

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"shoal/internal/checkpoint"
	"shoal/internal/data"
	"shoal/runfile"
)

// saved returns the identity that marks checkpoints as belonging to this run.
func (t *task) saved(runID string) checkpoint.Run {
	run := t.run
	run.Data.Path = ""
	return checkpoint.Run{Task: t.trained, RunFile: string(runfile.Marshal(run)), ID: runID, Data: t.identity()}
}

// differs returns a remark that names the first key in which another run file differs, or "" if it finds none.
func (t *task) differs(text string) string {
	run, err := runfile.Parse([]byte(text))
	if err != nil {
		return ""
	}
	mine, theirs := t.run.Result(), run.Result()
	for _, line := range theirs {
		if !slices.Contains(mine, line) {
			return fmt.Sprintf(" (theirs has %.100s)", strings.Replace(line, "=", ": ", 1))
		}
	}
	return ""
}

// changed describes how the files have changed since the run began. It returns "" if no change is known.
func (t *task) changed(began *data.Identity) string {
	now := t.identity()
	if began == nil || now == nil || began.Compare(*now) == "" {
		return ""
	}
	size := func(id *data.Identity) (n int64) {
		for _, f := range id.Files {
			n += f.Size
		}
		return n
	}
	what := cmp.Or(t.files, "the data")
	if was, is := size(began), size(now); was != is {
		return fmt.Sprintf("%s changed (%s bytes then, %s now)", what, grouped(was), grouped(is))
	}
	return what + " changed (same size, different contents)"
}
