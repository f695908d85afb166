//go:build !js

package task

import (
	"context"
	"os"

	"shoal/fsdp"
	"shoal/internal/pretrained"
	"shoal/internal/source"
)

// openPaths opens the run's files on this machine.
func (t *Task) openPaths(ctx context.Context, paths []string, in *Inputs) error {
	m, d := t.Run.Model, t.Run.Data
	files := source.Files{Kind: d.Source, Paths: paths, Width: d.Width, Vocab: m.Vocab, Context: m.Context,
		Columns: d.ColumnNames(), SkipBad: d.SkipBad, Parent: t.Parent, EvalOnly: in.EvalOnly,
		Image: m.Image, Channels: m.Channels, Classes: m.Classes, Began: in.Original, Cache: in.Cache}
	if t.Origin != nil {
		files.ParentName = t.Origin.Name
	}
	if m.From != "" { // t.Parent may lack the weights
		files.Likeness = func(id int32) float64 { return pretrained.Likeness(os.DirFS(m.From), int(id)) }
		frozen, _ := fsdp.FrozenBy(t.Run.Train.Frozen) // the run is valid
		files.FixedHead = t.Run.LoRA.On() || frozen != nil && frozen(pretrained.HeadOf(t.network))
	}
	set, err := source.Open(ctx, files)
	if err != nil {
		return err
	}
	t.Chunks, t.Manifest, t.files, t.notes = set.Local, set.Manifest(), set.Name, set.Notes
	t.contents = set.Contents
	return nil
}
