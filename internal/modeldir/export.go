package modeldir

import (
	"context"
	"fmt"

	"shoal/fsdp"
	"shoal/internal/checkpoint"
	"shoal/internal/durable"
	"shoal/internal/setting"
	"shoal/internal/task"
	"shoal/runfile"
)

// Export verifies a checkpoint and writes its parameters to the folder out.
func Export(ctx context.Context, e checkpoint.Entry, out string) (err error) {
	f, err := checkpoint.Open(e)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := f.Verify(ctx); err != nil {
		return err
	}
	run, err := runfile.Parse([]byte(f.Manifest.RunFile))
	if err != nil {
		return fmt.Errorf("%s: %w", f.Path, err)
	}
	if run.Model.Type == runfile.Custom {
		return fmt.Errorf("%s holds a Go program's own model: only that program can export it", f.Path)
	}
	m, err := task.BuildModel(run.Model)
	if err != nil {
		return err
	}
	undo, err := durable.MakeFolder(out)
	if err != nil {
		return setting.Invalid("out", err)
	}
	defer func() {
		if err != nil {
			undo()
		}
	}()
	if err := Check(out, m); err != nil {
		return err
	}
	w, err := Create(out, m)
	if err != nil {
		return err
	}
	defer w.Abort()
	values := make([]float32, 1<<16)
	for _, u := range m.Units() {
		for _, p := range u.Params {
			for at := 0; at < p.Len(); at += len(values) {
				v := values[:min(len(values), p.Len()-at)]
				if err := f.Read(fsdp.Params, p.Name, at, v); err != nil {
					return err
				}
				if err := w.addAt(p, at, v); err != nil {
					return err
				}
			}
		}
	}
	return w.Finish(run, f.Manifest.Data, f.Manifest.ID, f.Manifest.StateHash)
}
