// Package replay computes the steps between two checkpoints again, and compares them with what the run recorded. It
// implements shoal.Replay.
package replay

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"shoal/fsdp"
	"shoal/internal/checkpoint"
	"shoal/internal/setting"
	"shoal/internal/task"
	"shoal/internal/text"
	"shoal/report"
	"shoal/runfile"
)

// Stretch is the verdict on the steps between two checkpoints.
type Stretch struct {
	From, To int // the checkpoints' steps; 0 is the start of the run

	// Wrong says what differs from the run file's result, and is empty if nothing does. The first difference then lies
	// in the steps from First to Last, counted from 1.
	Wrong       string
	First, Last int
}

// Config says what to replay.
type Config struct {
	Dir      string
	From, To int // To is 0 for the newest checkpoint
	Inputs   task.Inputs
	Hardware task.Hardware

	Stepped func(step, last int, loss float64)
	Checked func(Stretch)
}

// Run replays each stretch from its own checkpoint, so one wrong stretch doesn't hide the others.
func Run(ctx context.Context, cfg Config) error {
	entries, err := cfg.entries(ctx)
	if err != nil {
		return err
	}
	last := entries[len(entries)-1]
	t, err := openTask(ctx, &cfg, last.Manifest)
	if err != nil {
		return setting.Wrap(ctx, err)
	}
	defer t.Close()
	dev, err := cfg.Hardware.Open(t.DeviceConfig(1))
	if err != nil {
		return err
	}
	defer dev.Close()
	memory := cmp.Or(cfg.Hardware.Memory, task.SpareMemory(1))
	if err := t.LoadBase(ctx, memory); err != nil {
		return err
	}
	r := &replayer{task: t, engine: t.EngineConfig(),
		stepped: func(step int, loss float64) { cfg.Stepped(step, last.Step, loss) }}
	if _, need := fsdp.Need(&r.engine); need > memory {
		return fmt.Errorf("memory: one device needs about %s for the whole model, but this one has %s",
			report.Bytes(need), report.Bytes(memory))
	}
	t.UseDevice(&r.engine, dev, dev.Device, memory)
	for i := range entries[1:] {
		s, err := r.stretch(ctx, entries[i], entries[i+1])
		if err != nil {
			return task.ExplainMemory(err)
		}
		cfg.Checked(s)
	}
	if steps := t.Run.Train.Steps; cfg.To == 0 && last.Step < steps {
		cfg.notice("the run has %d steps; those after step %d have no checkpoint here, and were not checked",
			steps, last.Step)
	}
	return nil
}

// entries returns the usable checkpoints from cfg.From to cfg.To. The start of the run is an Entry without a manifest.
func (cfg *Config) entries(ctx context.Context) (usable []checkpoint.Entry, err error) {
	list, err := checkpoint.List(cfg.Dir)
	if err != nil {
		return nil, &setting.ConfigError{Err: fmt.Errorf("checkpoints: %w", err)}
	}
	list = slices.DeleteFunc(list, func(e checkpoint.Entry) bool { return errors.Is(e.Err, checkpoint.ErrPartial) })
	if len(list) == 0 {
		return nil, &setting.ConfigError{Err: fmt.Errorf(
			"there is no checkpoint in %s: give the folder that has the run's step-... folders", cfg.Dir)}
	}
	list = append([]checkpoint.Entry{{}}, list...)
	from, err := find(list, "from", cfg.From)
	if err != nil {
		return nil, err
	}
	to, err := find(list, "to", cmp.Or(cfg.To, list[len(list)-1].Step))
	if err != nil {
		return nil, err
	}
	if from >= to {
		return nil, setting.Invalid("from", fmt.Errorf("there is nothing to check from step %d to step %d: "+
			"begin at an earlier checkpoint, or at 0", list[from].Step, list[to].Step))
	}
	owner := checkpoint.OwnerOf(cfg.Dir)
	for _, e := range list[from : to+1] {
		switch err := verify(ctx, e, owner); {
		case err == nil:
			usable = append(usable, e)
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case e.Step == cfg.From || e.Step == cfg.To || e.Step == list[to].Step && len(usable) == 1:
			return nil, fmt.Errorf("the checkpoint of step %d can't be used: %w", e.Step, err)
		default: // its neighbours still show whether its steps are right
			cfg.notice("the checkpoint of step %d is left out: %v", e.Step, err)
		}
	}
	return usable, nil
}

// verify returns an error unless a checkpoint is undamaged and from the given run.
func verify(ctx context.Context, e checkpoint.Entry, owner checkpoint.Run) error {
	switch {
	case e.Step == 0:
		return nil
	case e.Err != nil:
		return fmt.Errorf("%s: %w", e.Path, e.Err)
	case e.Manifest.Task != owner.Task:
		return fmt.Errorf("%s belongs to another run than its folder", e.Path)
	}
	c, err := checkpoint.Open(e)
	if err != nil {
		return err
	}
	defer c.Close()
	return c.Verify(ctx)
}

func (cfg *Config) notice(format string, args ...any) {
	if cfg.Inputs.OnNotice != nil {
		cfg.Inputs.OnNotice(text.Line(fmt.Sprintf(format, args...)))
	}
}

func find(list []checkpoint.Entry, field string, step int) (int, error) {
	var steps []string
	for i, e := range list {
		if e.Step == step {
			return i, nil
		}
		steps = append(steps, strconv.Itoa(e.Step))
	}
	if n := len(steps); n > 12 {
		steps = slices.Concat(steps[:6], []string{"..."}, steps[n-4:])
	}
	return 0, setting.Invalid(field, fmt.Errorf("there is no checkpoint of step %d, use one of %s",
		step, strings.Join(steps, ", ")))
}

// openTask builds the task that wrote a checkpoint. With other data or another parent, every step would look wrong.
func openTask(ctx context.Context, cfg *Config, m *checkpoint.Manifest) (*task.Task, error) {
	run, err := runfile.Parse([]byte(m.RunFile))
	if err != nil {
		return nil, fmt.Errorf("the checkpoint's run file: %w", err)
	}
	in := cfg.Inputs
	in.Original, in.Resume = m.Data, cfg.Dir
	switch warning := report.Warning(run.Precision.Reduce, run.Precision.Exact); {
	case warning != "":
		return nil, fmt.Errorf("this run can't be computed again, because of %s", warning)
	case m.Parent != nil && in.From == "" && (cfg.From == 0 || run.LoRA.On()):
		return nil, setting.Invalid("parent",
			fmt.Errorf("the run started from %.100s: give that model's folder", m.Parent.Name))
	case m.Parent == nil && in.From != "":
		return nil, setting.Invalid("parent", errors.New("the run started from scratch, so it needs no model"))
	}
	t, err := task.New(ctx, run.WithoutPaths(), in)
	if err != nil || t.CheckpointRun("").Task == m.Task {
		return t, err
	}
	defer t.Close()
	if changed := t.DataDiff(m.Data); changed != "" {
		return nil, setting.Invalid("data", fmt.Errorf("these are not the files that the run trained on: %s", changed))
	}
	return nil, fmt.Errorf("the checkpoints are from another model or data set%s", t.ParentDiff(m.Parent))
}
