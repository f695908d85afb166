package modeldir

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"shoal/fsdp"
	"shoal/internal/safetensors"
	"shoal/internal/task"
	"shoal/internal/text"
	"shoal/kernel"
	"shoal/model"
	"shoal/runfile"
)

// Model is an open model folder.
type Model struct {
	Task   *task.Task // has the run file and the model, but no data
	Config Config
	file   *safetensors.File
}

// Open opens the model in dir and checks that it has every tensor of the network that its config.json names.
func Open(dir string) (*Model, error) {
	config, err := os.ReadFile(filepath.Join(dir, configFile))
	if err != nil {
		return nil, fmt.Errorf("no trained model: %w", err)
	}
	m := &Model{Task: &task.Task{}}
	if err := json.Unmarshal(text.UTF8(config), &m.Config); err != nil {
		return nil, fmt.Errorf("%s: %w", filepath.Join(dir, configFile), err)
	}
	if m.Config.RunFile == "" {
		return nil, fmt.Errorf("%s has no shoal_run_file: it was not written by shoal", filepath.Join(dir, configFile))
	}
	if m.Task.Run, err = runfile.Parse([]byte(m.Config.RunFile)); err != nil {
		return nil, fmt.Errorf("%s: %w", filepath.Join(dir, configFile), err)
	}
	if m.Task.Run.Model.Type == runfile.Custom {
		return nil, fmt.Errorf("%s is a Go program's own model: only that program can run it", dir)
	}
	if err := m.Config.agrees(m.Task.Run.Model); err != nil {
		return nil, fmt.Errorf("%s: %w", filepath.Join(dir, configFile), err)
	}
	if m.Task.Model, err = task.BuildModel(m.Task.Run.Model); err != nil {
		return nil, err
	}
	if m.Task.Frozen, err = fsdp.FrozenBy(m.Task.Run.Train.Frozen); err != nil {
		return nil, err
	}
	m.Task.Data = noSamples{m.Task.Model}
	if m.file, err = safetensors.Open(filepath.Join(dir, modelFile)); err != nil {
		return nil, err
	}
	if err := m.check(); err != nil {
		m.file.Close()
		return nil, err
	}
	return m, nil
}

func (m *Model) check() error {
	for _, u := range m.Task.Model.Units() {
		for _, p := range u.Params {
			got, ok := m.file.Tensor(p.Name)
			if !ok || got.DType != safetensors.F32 || !slices.Equal(got.Shape, p.Shape) {
				return fmt.Errorf("%s: tensor %s is missing, or not F32 of shape %v", modelFile, p.Name, p.Shape)
			}
		}
	}
	return nil
}

// Close closes the model's file.
func (m *Model) Close() error { return m.file.Close() }

// read fills dst with a tensor's values, starting at element first.
func (m *Model) read(name string, first int, dst []float32) error {
	return m.file.ReadAt(name, first, kernel.Bytes(dst))
}

// Verify repeats what the run did after its last step. It evaluates the model if the given task has held-out samples,
// and checks that the state hash matches config.json.
func (m *Model) Verify(ctx context.Context, dev kernel.Device, full *task.Task) (*fsdp.Result, error) {
	res, err := withParameters(ctx, full, dev, m.read)
	if err == nil && res.StateHash != m.Config.StateHash {
		err = fmt.Errorf("%s has state hash %s, %s says %s: "+
			"the parameters were changed, or the two files come from different runs",
			modelFile, res.StateHash, configFile, m.Config.StateHash)
	}
	return res, err
}

// withParameters computes the evaluation and state hash of the parameters that the read function supplies. It does so
// by running zero steps on one peer.
func withParameters(ctx context.Context, t *task.Task, dev kernel.Device,
	read func(name string, first int, dst []float32) error) (*fsdp.Result, error) {
	c := t.EngineConfig()
	c.Hyper.Steps, c.Device, c.Initial = 0, dev, read
	c.Hyper.EvalEvery, c.Hyper.KeepBest = 0, false
	d := t.NewDecider()
	d.Hyper = c.Hyper
	mesh := fsdp.NewLocalMesh(d.Layout, []int64{1}, 0, d.Decide)
	var err error
	if c.Start, err = mesh.Enter(ctx, 0); err != nil {
		return nil, err
	}
	c.Comm = mesh.Comm(0)
	e, err := fsdp.NewEngine(c)
	if err != nil {
		return nil, err
	}
	return e.Run(ctx)
}

// noSamples is a placeholder for the training data when no step is run.
type noSamples struct{ model model.Model }

func (n noSamples) Len() int         { return 1 }
func (n noSamples) Spec() model.Spec { return n.model.Sample() }
func (n noSamples) Read([]int, *model.Batch) error {
	return errors.New("a trained model has no samples of its own")
}
