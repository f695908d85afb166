package task

import (
	"context"
	"fmt"
	"strings"

	"shoal/internal/data"
	"shoal/internal/dataserve"
	"shoal/internal/setting"
	"shoal/report"
	"shoal/runfile"
)

// openData opens the samples that the run file names. They are generated, read from local files, or fetched.
func (t *Task) openData(ctx context.Context, in Inputs) (err error) {
	m, d := t.Run.Model, t.Run.Data
	if !d.Files() {
		if in.Files != "" {
			return fmt.Errorf("this run's data.source is %s: it needs no files, but %.100q was given", d.Source, in.Files)
		}
		return t.drawDigits()
	}
	fetched := in.Fetch != nil && in.Files == "" && d.Path == "" && in.Original != nil && in.Original.Kind == d.Source
	if fetched {
		err = t.fetchFiles(ctx, in)
	}
	if !fetched || in.joined == nil && dataserve.Unavailable(err) { // the latter fails, and says how to name the files
		err = t.openFiles(ctx, in)
	}
	if err != nil {
		return err
	}
	from := t.Chunks
	if fetched {
		from = t.Fetched
	}
	shape := data.Shape{Image: m.Image, Channels: m.Channels, Classes: m.Classes,
		Context: m.Context, Vocab: m.Vocab, Width: d.Width, Eval: d.Eval}
	shape.All = in.EvalOnly && in.Original != nil && in.Original.Compare(t.Manifest.Identity) != ""
	t.otherData = shape.All
	train, held, err := data.Open(ctx, t.Manifest, from, shape)
	if err != nil {
		return err
	}
	if t.Classes, err = data.Classes(ctx, t.Manifest, from); err != nil {
		return err
	}
	t.Data = train
	if held != nil {
		t.Eval = held
	}
	if fetched { // the peer with the files has checked them, and each sample is checked when it is read
		return nil
	}
	if err := train.Check(); err != nil || held == nil {
		return err
	}
	return held.Check()
}

// openFiles opens the run's files on this machine.
func (t *Task) openFiles(ctx context.Context, in Inputs) error {
	paths, err := t.paths(in)
	if err != nil {
		return err
	}
	return t.openPaths(ctx, paths, &in)
}

func (t *Task) drawDigits() (err error) {
	d, image := t.Run.Data, t.Run.Model.Image
	if t.Data, err = data.NewDigits(data.DigitsConfig{Seed: d.Seed, Image: image, Count: d.Samples}); err != nil {
		return err
	}
	if d.Eval > 0 {
		t.Eval, err = data.NewDigits(data.DigitsConfig{Seed: d.Seed, Image: image, Count: d.Eval, First: data.HeldOut})
	}
	return err
}

// paths returns the locations of the run's files on this machine.
func (t *Task) paths(in Inputs) (paths []string, err error) {
	d := t.Run.Data
	if in.Files == "" {
		if d.Path == "" {
			return nil, fmt.Errorf("this run learns from files: say where they are on this machine, %s",
				setting.NameFiles+d.Place())
		}
		return d.Paths(), nil
	}
	for line := range strings.SplitSeq(in.Files, "\n") {
		source, path := runfile.CutSource(line)
		if source == "text" && d.Source == "texts" { // one of several
			source = d.Source
		}
		if source != "" && source != d.Source || path == "" {
			return nil, fmt.Errorf("this run's data is %s, not %.100q", d.Place(), line)
		}
		paths = append(paths, path)
	}
	return paths, nil
}

// DataSummary returns lines for the user that describe the files read.
func (t *Task) DataSummary() []string {
	held := "too little to hold anything out"
	if t.Run.Data.Eval == 0 {
		held = "nothing is evaluated (data.eval: 0)"
	}
	bytes := t.Manifest.Files[0].Size
	ids := fmt.Sprintf("%s bytes", grouped(bytes))
	length, separate := fmt.Sprint(t.Run.Model.Context), len(t.Manifest.Files) > 1
	switch d := t.Run.Data; {
	case d.Source == "chat":
		ids, length, separate = t.contents, "up to "+length, len(t.Manifest.Files) > 2
	case t.Manifest.Tokenized:
		ids = fmt.Sprintf("%s tokens", grouped(bytes/4))
	case d.Source == "tokens":
		ids = fmt.Sprintf("%s tokens", grouped(bytes*8/int64(d.Width)))
	case !d.Bytes():
		if t.Eval != nil {
			held = fmt.Sprintf("evaluated on %s others", grouped(int64(t.Eval.Len())))
		}
		line := fmt.Sprintf("%s: %s images of %d x %[3]d, %s",
			t.files, grouped(int64(t.Data.Len())), t.Run.Model.Image, held)
		if len(t.Classes) > 0 {
			const shown = 20
			line += fmt.Sprintf("; classes: %.500s", strings.Join(t.Classes[:min(shown, len(t.Classes))], ", "))
			if len(t.Classes) > shown {
				line += fmt.Sprintf(" and %d more", len(t.Classes)-shown)
			}
		}
		return append([]string{line}, t.notes...)
	}
	if t.Eval != nil {
		held = "the last tenth held out"
		if separate {
			held = fmt.Sprintf("evaluated on %s others", grouped(int64(t.Eval.Len())))
		}
	}
	line := fmt.Sprintf("%s: %s, %s samples of %s tokens, %s",
		t.files, ids, grouped(int64(t.Data.Len())), length, held)
	notes := append([]string{line}, t.notes...)
	if v := t.Run.Model.Vocab; t.Run.Data.Bytes() && t.Parent == nil && v > 256 {
		notes = append(notes, fmt.Sprintf(
			"model.vocab is %d, but text has only 256 byte values: with model.vocab: 256 the model is smaller", v))
	}
	return notes
}

// EvalNotes returns what the user should know about the files, if they are not those that the model was trained on.
func (t *Task) EvalNotes() []string {
	if !t.otherData {
		return nil
	}
	return t.notes
}

// grouped formats n with commas between thousands.
func grouped(n int64) string { return report.Grouped(n, ",") }

// Identity identifies the files that the run trains on. It returns nil if there are none.
func (t *Task) Identity() *data.Identity {
	if t.Manifest == nil {
		return nil
	}
	return &t.Manifest.Identity
}
