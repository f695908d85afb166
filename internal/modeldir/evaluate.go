package modeldir

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"shoal/fsdp"
	"shoal/internal/data"
	"shoal/internal/device"
	"shoal/internal/family"
	"shoal/internal/pretrained"
	"shoal/internal/setting"
	"shoal/internal/task"
	"shoal/runfile"
)

// OpenData returns the task that evaluates the model on in.Files. If these are the model's training data, the task uses
// only the held-out part. Any other data is used in full. The result `other` describes how the data differs from the
// training data, if that is known. Columns and SkipBad of records override those of the model's run.
func (m *Model) OpenData(ctx context.Context, in task.Inputs, records runfile.Data) (
	t *task.Task, other string, err error) {
	run := m.run
	run.Train.EvalEvery, run.Train.Keep = 0, "last"
	run.LoRA, run.Train.Frozen = runfile.LoRA{}, "" // the model is replaced below
	run.Mesh = runfile.Default().Mesh               // one peer evaluates, however the training was shared
	in.Original, in.EvalOnly = m.Config.Data, true
	if !m.byteTokens() {
		in.Parent = m.folder
	}
	if !m.own() || run.Data.Source == "chat" && in.Files != "" { // a model that learned chats also reads texts
		kind, err := dataKind(in.Files, m.own())
		if err != nil {
			return nil, "", err
		}
		if records.Columns != "" {
			kind = "chat"
		}
		if !m.own() || kind != run.Data.Source {
			run.SetSource(kind)
		}
	}
	run.Data.Columns, run.Data.SkipBad = cmp.Or(records.Columns, run.Data.Columns), run.Data.SkipBad || records.SkipBad
	if !m.own() {
		in.Original = &data.Identity{} // differs from all data
	}
	if t, err = task.New(ctx, run, in); err != nil {
		return nil, "", setting.Wrap(ctx, err)
	}
	t.Frozen = func(string) bool { return true } // so that there is no optimizer state
	if err = m.checkData(t); err == nil && run.Model.Language() {
		t.Model, t.Base, err = m.computed()
	}
	if err != nil {
		t.Close()
		return nil, "", err
	}
	if got, want := t.Identity(), m.Config.Data; m.own() && got != nil && want != nil {
		other = want.Compare(*got)
	}
	return t, other, nil
}

func (m *Model) checkData(t *task.Task) error {
	switch d := t.Run.Data; {
	case t.Eval == nil && d.Eval > 0:
		return setting.Invalid("data",
			fmt.Errorf("%s is too short to hold anything out: there is nothing to evaluate on", d.Source))
	case t.Eval == nil:
		return errors.New("the run file holds nothing out (data.eval: 0)")
	case d.Bytes() && !m.Continues():
		return setting.Invalid("data", errors.New("the model can't read text: its folder has no tokenizer.json"))
	case !family.TraitsOf(t.Run.Model.Type).Processor:
		return nil
	}
	known, err := pretrained.Classes(m.folder)
	if known = known[:min(len(known), len(t.Classes))]; err == nil && !slices.Equal(known, t.Classes) {
		err = setting.Invalid("data", errors.New("its classes are not the model's: the subfolders, in sorted order, "+
			"must have the names of id2label in config.json"))
	}
	return err
}

// Evaluate verifies the model and repeats what a run does after its last step, by running zero steps on one peer.
func (m *Model) Evaluate(ctx context.Context, dev *device.Device, t *task.Task, h Host) (_ *fsdp.Result, err error) {
	c := t.EngineConfig()
	if t.Base != nil {
		c.Initial, err = m.readAdapter, m.loadBase(ctx, t.Base, h)
	} else {
		c.Initial, err = m.reader(ctx), m.verify(ctx, h)
	}
	if err != nil {
		return nil, err
	}
	t.UseDevice(&c, dev, dev.Device, task.SpareMemory(1))
	c.Hyper.Steps = 0
	c.Hyper.EvalEvery, c.Hyper.KeepBest = 0, false // a copy for the best step would only take memory
	solo, err := fsdp.NewSolo(c)
	if err != nil {
		return nil, err
	}
	defer solo.Close()
	defer context.AfterFunc(ctx, func() { dev.Cancel(context.Cause(ctx)) })() // a Solo would finish its microbatch
	return solo.Finish(ctx)
}
