package shoal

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
	"shoal/internal/text"
	"shoal/kernel"
	"shoal/model"
	"shoal/runfile"
)

// OpenTrained opens the model in dir and checks that it has every tensor of the network that its config.json names.
func OpenTrained(dir string) (*Trained, error) {
	config, err := os.ReadFile(filepath.Join(dir, configFile))
	if err != nil {
		return nil, fmt.Errorf("no trained model: %w", err)
	}
	t := &Trained{task: &task{}}
	if err := json.Unmarshal(text.UTF8(config), &t.config); err != nil {
		return nil, fmt.Errorf("%s: %w", filepath.Join(dir, configFile), err)
	}
	if t.config.RunFile == "" {
		return nil, fmt.Errorf("%s has no shoal_run_file: it was not written by shoal", filepath.Join(dir, configFile))
	}
	if t.task.Run, err = runfile.Parse([]byte(t.config.RunFile)); err != nil {
		return nil, fmt.Errorf("%s: %w", filepath.Join(dir, configFile), err)
	}
	if t.task.Run.Model.Type == runfile.Custom {
		return nil, fmt.Errorf("%s is a Go program's own model: only that program can run it", dir)
	}
	if err := t.config.agrees(t.task.Run.Model); err != nil {
		return nil, fmt.Errorf("%s: %w", filepath.Join(dir, configFile), err)
	}
	if t.task.Model, err = buildModel(t.task.Run.Model); err != nil {
		return nil, err
	}
	if t.task.Frozen, err = fsdp.FrozenBy(t.task.Run.Train.Frozen); err != nil {
		return nil, err
	}
	t.task.Data = noSamples{t.task.Model}
	if t.file, err = safetensors.Open(filepath.Join(dir, modelFile)); err != nil {
		return nil, err
	}
	if err := t.check(); err != nil {
		t.file.Close()
		return nil, err
	}
	return t, nil
}

func (t *Trained) check() error {
	for _, u := range t.task.Model.Units() {
		for _, p := range u.Params {
			got, ok := t.file.Tensor(p.Name)
			if !ok || got.DType != safetensors.F32 || !slices.Equal(got.Shape, p.Shape) {
				return fmt.Errorf("%s: tensor %s is missing, or not F32 of shape %v", modelFile, p.Name, p.Shape)
			}
		}
	}
	return nil
}

// Close closes the model's file.
func (t *Trained) Close() error { return t.file.Close() }

// read fills dst with a tensor's values, starting at element first.
func (t *Trained) read(name string, first int, dst []float32) error {
	return t.file.ReadAt(name, first, kernel.Bytes(dst))
}

// end repeats what the run did after its last step. It evaluates the model if full has held-out samples, and checks
// that the state hash matches config.json.
func (t *Trained) end(ctx context.Context, dev kernel.Device, full *task) (*fsdp.Result, error) {
	res, err := full.withParameters(ctx, dev, t.read)
	if err == nil && res.StateHash != t.config.StateHash {
		err = fmt.Errorf("%s has state hash %s, %s says %s: "+
			"the parameters were changed, or the two files come from different runs",
			modelFile, res.StateHash, configFile, t.config.StateHash)
	}
	return res, err
}

// withParameters runs zero steps on one peer, with parameters from read. That yields the evaluation and state hash.
func (t *task) withParameters(ctx context.Context, dev kernel.Device,
	read func(name string, first int, dst []float32) error) (*fsdp.Result, error) {
	c := t.EngineConfig()
	c.Hyper.Steps, c.Device, c.Initial = 0, dev, read
	d := &fsdp.Decider{Layout: fsdp.NewLayout(c.Model, c.Frozen), Hyper: c.Hyper,
		BatchSize: func(step int) int { return len(t.Order(step)) }}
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

func (n noSamples) Len() int { return 1 }

func (n noSamples) Spec() model.Spec { return n.model.Sample() }

func (n noSamples) Read([]int, *model.Batch) error {
	return errors.New("a trained model has no samples of its own")
}
