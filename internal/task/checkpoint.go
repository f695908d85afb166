package task

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"shoal/internal/checkpoint"
	"shoal/internal/data"
	"shoal/runfile"
)

// CheckpointRun returns the identity that marks checkpoints as belonging to this run.
func (t *Task) CheckpointRun(runID string) checkpoint.Run {
	run := t.Run.WithoutPaths()
	return checkpoint.Run{Task: t.resultHash, RunFile: string(runfile.Marshal(run)), ID: runID,
		FirstID: t.FirstID, Data: t.Identity(),
		Classes: t.Classes, Parent: t.Origin}
}

// RunFileDiff returns a remark that names the first key in which another run file differs, or "" if it finds none.
func (t *Task) RunFileDiff(text string) string {
	run, err := runfile.Parse([]byte(text))
	if err != nil {
		return ""
	}
	mine, theirs := t.Run.Result(), run.Result()
	for _, line := range theirs {
		if !slices.Contains(mine, line) {
			return fmt.Sprintf(" (theirs has %.100s)", strings.Replace(line, "=", ": ", 1))
		}
	}
	return ""
}

// DataDiff describes how the files have changed since the run began. It returns "" if no change is known.
func (t *Task) DataDiff(began *data.Identity) string {
	now := t.Identity()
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
	if t.Manifest.Tokenized || t.Run.Data.Source == "chat" { // the sizes would be those of the tokens
		return what + " changed"
	}
	if was, is := size(began), size(now); was != is {
		return fmt.Sprintf("%s changed (%s bytes then, %s now)", what, grouped(was), grouped(is))
	}
	return what + " changed (same size, different contents)"
}

// ParentDiff returns a remark if another run started from another model than this one, and "" otherwise.
func (t *Task) ParentDiff(theirs *data.Parent) string {
	switch {
	case theirs == nil && t.Origin != nil:
		return " (theirs started from scratch)"
	case theirs != nil && theirs.HasAdapter() && t.Run.LoRA.From == "" && t.Run.Model.From != "":
		return fmt.Sprintf(" (theirs started from the adapter %.200s)", theirs.Adapter)
	case theirs != nil && (t.Origin == nil || theirs.Hash() != t.Origin.Hash()):
		return fmt.Sprintf(" (theirs started from %.100s, with the hash %.12s)", theirs.Name, theirs.Hash())
	}
	return ""
}
