package shoal

import (
	"context"
	"fmt"

	"shoal/fsdp"
	"shoal/internal/checkpoint"
	"shoal/internal/durable"
	"shoal/runfile"
)

// Checkpoint is a saved state of a run, as listed by Checkpoints.
type Checkpoint struct {
	Step    int
	Path    string
	Bytes   int64  // total size of its files
	Name    string // the run's name
	RunFile string // without data.path
	Err     error  // why it can't be used, or nil
	entry   checkpoint.Entry
}

// Checkpoints lists the checkpoints in dir, oldest first. Use Checkpoint.Verify to check one for damage.
func Checkpoints(dir string) ([]Checkpoint, error) {
	entries, err := checkpoint.List(dir)
	if err != nil {
		return nil, fmt.Errorf("checkpoints: %w", err)
	}
	var list []Checkpoint
	for _, e := range entries {
		c := Checkpoint{Step: e.Step, Path: e.Path, Err: e.Err, entry: e}
		if e.Manifest != nil {
			c.RunFile = e.Manifest.RunFile
			for _, f := range e.Manifest.Files {
				c.Bytes += f.Bytes
			}
			if run, err := runfile.Parse([]byte(e.Manifest.RunFile)); err == nil {
				c.Name = run.Name
			}
		}
		list = append(list, c)
	}
	return list, nil
}

// Verify reads all files of c, and returns an error for the first one that is missing or damaged.
func (c *Checkpoint) Verify(ctx context.Context) error {
	f, err := checkpoint.Open(c.entry)
	if err != nil {
		return err
	}
	defer f.Close()
	return f.Verify(ctx)
}

// Export writes the checkpoint's model to the folder out, in the same format as Config.Out.
func (c *Checkpoint) Export(ctx context.Context, out string) (err error) {
	f, err := checkpoint.Open(c.entry)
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
	m, err := buildModel(run.Model)
	if err != nil {
		return err
	}
	undo, err := durable.MakeFolder(out)
	if err != nil {
		return &ConfigError{"out", err}
	}
	defer func() {
		if err != nil {
			undo()
		}
	}()
	if err := checkOut(out, m); err != nil {
		return err
	}
	o, err := newOutput(out, m)
	if err != nil {
		return err
	}
	defer o.Abort()
	values := make([]float32, 1<<16)
	for _, u := range m.Units() {
		for _, p := range u.Params {
			for at := 0; at < p.Len(); at += len(values) {
				v := values[:min(len(values), p.Len()-at)]
				if err := f.Read(fsdp.Params, p.Name, at, v); err != nil {
					return err
				}
				if err := o.addAt(p, at, v); err != nil {
					return err
				}
			}
		}
	}
	return o.Finish(run, f.Manifest.Data, f.Manifest.ID, f.Manifest.StateHash)
}
