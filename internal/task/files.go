//go:build !js

package task

import (
	"context"

	"shoal/internal/source"
)

// openPaths opens the run's files on this machine.
func (t *Task) openPaths(ctx context.Context, paths []string, in *Inputs) error {
	m, d := t.Run.Model, t.Run.Data
	set, err := source.Open(ctx, source.Files{Kind: d.Source, Paths: paths, Width: d.Width, Vocab: m.Vocab,
		Context: m.Context, Parent: t.Parent,
		Image: m.Image, Channels: m.Channels, Classes: m.Classes, Began: in.Original, Notice: in.OnNotice})
	if err != nil {
		return err
	}
	t.Chunks, t.Manifest, t.files, t.notes = set.Local, set.Manifest(), set.Name, set.Notes
	t.contents = set.Contents
	return nil
}
