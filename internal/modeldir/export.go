package modeldir

import (
	"context"
	"errors"
	"fmt"

	"shoal/fsdp"
	"shoal/internal/checkpoint"
	"shoal/internal/data"
	"shoal/internal/durable"
	"shoal/internal/setting"
	"shoal/internal/task"
	"shoal/runfile"
)

// Export verifies a checkpoint and writes its parameters to the folder out. notice may be nil.
func Export(ctx context.Context, e checkpoint.Entry, out string, notice func(string)) error {
	f, err := checkpoint.Open(e)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := f.Verify(ctx); err != nil {
		return err
	}
	t, err := checkpointTask(e)
	if err != nil {
		return fmt.Errorf("%s: %w", f.Path, err)
	}
	return writeAll(out, t, false, notice, func(w *Writer) error {
		values := make([]float32, 1<<16)
		for _, u := range t.Model.Units() {
			for _, p := range u.Params {
				for at := 0; at < p.Len(); at += len(values) {
					v := values[:min(len(values), p.Len()-at)]
					if err := f.Read(fsdp.Params, p.Name, at, v); err != nil {
						return err
					}
					if err := w.addAt(p.Name, at, v); err != nil {
						return err
					}
				}
			}
		}
		return w.Finish(f.Manifest.ID, f.Manifest.StateHash)
	})
}

// writeAll writes t's model to the folder out, which it creates if needed. fill must add all tensors, and call
// Writer.Finish.
func writeAll(out string, t *task.Task, half bool, notice func(string), fill func(*Writer) error) (err error) {
	undo, err := durable.MakeFolder(out)
	if err != nil {
		return setting.Invalid("out", err)
	}
	defer func() {
		if err != nil {
			undo()
		}
	}()
	if err := checkFolder(out, t, half); err != nil {
		return err
	}
	w, err := create(out, t, half)
	if err != nil {
		return err
	}
	defer w.Abort()
	w.OnNotice = notice
	return fill(w)
}

// checkpointTask returns as much of a checkpoint's task as its model's folder needs.
func checkpointTask(e checkpoint.Entry) (t *task.Task, err error) {
	t = &task.Task{Origin: e.Manifest.Parent, Classes: e.Manifest.Classes}
	if id := e.Manifest.Data; id != nil {
		t.Manifest = &data.Manifest{Identity: *id}
	}
	if t.Run, err = runfile.Parse([]byte(e.Manifest.RunFile)); err != nil {
		return nil, err
	}
	if t.Run.Model.Type == runfile.Custom {
		return nil, errors.New("it holds a Go program's own model: only that program can export it")
	}
	if t.Model, err = task.BuildTrained(t.Run); err != nil {
		return nil, err
	}
	t.Parent, err = e.ParentFiles()
	return t, err
}
