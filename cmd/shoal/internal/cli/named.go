package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"shoal/internal/base"
	"shoal/internal/checkpoint"
	"shoal/internal/data"
	"shoal/internal/locate"
	"shoal/internal/task"
	"shoal/report"
	"shoal/runfile"
)

// findParent turns model.from and lora.from into folders. path is the run file's.
func (o *overrides) findParent(path string, d *runfile.Draft) error {
	if d.From() == "" && d.Adapter() == "" {
		return nil
	}
	o.named = locate.IsName(d.From())
	// Under LoRA, the weights decide whether the model's chat template is used.
	noWeights := o.noWeights || o.onlyData && !o.lora && !o.qlora && !d.Has("lora.rank")
	err := locate.Draft(o.cmd.Context(), d,
		locate.Options{NoWeights: noWeights, Began: o.resumedParent(path, d.From()), Notice: noticeOf(o.cmd)})
	if err != nil {
		return wrongInput{err}
	}
	if name := o.cmd.Name(); o.named && path == "" && (name == "plan" || name == "init") && !o.lora && !o.qlora &&
		d.Adapter() == "" {
		noticeOf(o.cmd)("this tunes every parameter; add --lora for what `shoal train` does with a name")
	}
	return nil
}

// resumedParent returns the parent of the run that the command goes on with, or nil. Without --checkpoint, that run
// can only be found once its model is known, so this takes the latest one that started from a model of this name.
func (o *overrides) resumedParent(path, model string) (parent *data.Parent) {
	if dir, _ := o.cmd.Flags().GetString("checkpoint"); dir != "" { // not every command has these flags
		return checkpoint.OwnerOf(dir).Parent
	}
	if resume, _ := o.cmd.Flags().GetBool("resume"); !resume {
		return nil
	}
	model, _, _ = strings.Cut(model, "@")
	var latest time.Time
	for _, place := range []string{".", filepath.Dir(path)} {
		entries, _ := os.ReadDir(place)
		for _, e := range entries {
			dir := filepath.Join(place, e.Name())
			info, err := os.Stat(filepath.Join(dir, "run.json"))
			if err != nil || !info.ModTime().After(latest) {
				continue
			}
			if p := checkpoint.OwnerOf(dir).Parent; p != nil && (p.Name == model || strings.HasPrefix(p.Adapter, model+"@")) {
				parent, latest = p, info.ModTime()
			}
		}
	}
	return parent
}

// withNames returns r as it is written to a file: a model from the hub goes by its name and commit.
func withNames(r runfile.Run) runfile.Run {
	r.Model.From, r.LoRA.From = locate.Name(r.Model.From), locate.Name(r.LoRA.From)
	return r
}

// chooseBase turns LoRA into QLoRA if the base doesn't fit in the memory otherwise, and says what was chosen.
func chooseBase(ctx context.Context, w io.Writer, d *runfile.Draft, memory int64) error {
	run, err := d.Run()
	if err != nil {
		return err
	}
	t, err := task.New(ctx, run, task.Inputs{DataOnly: true})
	if err != nil {
		return err
	}
	defer t.Close()
	memory = cmp.Or(memory, task.SpareMemory(1))
	method, fits, other := "LoRA", "fits", "--qlora needs less"
	if !t.BaseFits(memory) {
		d.Set("lora.base", base.NF4)
		method, fits, other = "QLoRA", "doesn't fit", "--lora keeps it exact"
	}
	if d.Adapter() == "" {
		other += ", --full tunes every parameter"
	}
	fmt.Fprintf(w, "method      %s, since the model (%s) %s in %s beside a step;\n%12s%s\n",
		method, report.Bytes(t.Base.Size()), fits, report.Bytes(memory), "", other)
	return nil
}
