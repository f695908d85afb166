package runfile

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// A Draft is what a run file says, and what a program's flags say in its place. Run fills in the rest.
type Draft struct {
	run    Run             // what is said, and the default of every other key
	lines  map[string]int  // where the file says a key
	set    map[string]bool // keys that the program has set
	faults Faults          // of single keys
	broken *Fault          // why nothing could be read; nil if it could
	alone  Run             // what the file gives without the program
}

func newDraft() *Draft {
	return &Draft{run: everything(), lines: map[string]int{}, set: map[string]bool{}}
}

// DraftOf is r as a draft: all its keys are said.
func DraftOf(r *Run) *Draft { return Read(Marshal(*r)) }

// said tells how strongly a key is said: by the program 2, by the file 1, by nobody 0.
func (d *Draft) said(key string) int {
	switch {
	case d.set[key]:
		return 2
	case d.lines[key] != 0:
		return 1
	}
	return 0
}

// Set says a key in place of the file. With another model.type or data.source than the file gives, what it says in that
// section is forgotten.
func (d *Draft) Set(key string, value any) {
	list := fields(&d.run)
	f := &list[slices.IndexFunc(list, func(f field) bool { return f.key == key })]
	text := fmt.Sprint(value)
	if key == "model.type" || key == "data.source" {
		d.forget(key, text)
	}
	d.faults = slices.DeleteFunc(d.faults, func(old Fault) bool { return old.Key == key })
	if !f.take(text) {
		d.faults = append(d.faults, f.refuse(text, 0))
		return
	}
	d.set[key] = true
}

// forget drops the section of key, unless the file has this value there already.
func (d *Draft) forget(key, value string) {
	defaults := everything()
	switch {
	case key == "model.type" && d.alone.Model.Type != value:
		d.run.Model = defaults.Model
	case key == "data.source" && d.alone.Data.Source != value:
		d.run.Data = defaults.Data
	default:
		return
	}
	section := key[:len("data.")]
	if key == "model.type" {
		section = "model."
	}
	for _, f := range fields(&d.run) {
		if len(f.key) > len(section) && f.key[:len(section)] == section {
			delete(d.lines, f.key)
			delete(d.set, f.key)
		}
	}
}

// Place changes the paths in data.path where the file says it.
func (d *Draft) Place(change func(path string) string) {
	if d.said("data.path") == 1 {
		paths := d.run.Data.Paths()
		for i := range paths {
			paths[i] = change(paths[i])
		}
		d.run.Data.Path = strings.Join(paths, "\n")
	}
}

// Data is what is said of the data. Its source is "" if nobody has said it.
func (d *Draft) Data() Data {
	data := d.run.Data
	if d.said("data.source") == 0 {
		data.Source = ""
	}
	return data
}

// Learn says data.source where nobody has, and leaves the rest of the section as it is.
func (d *Draft) Learn(source string) {
	if d.said("data.source") == 0 {
		d.run.Data.Source, d.set["data.source"] = source, true
	}
}

// Fit has the model suit the data, as far as nobody says what it is like. want has keys such as model.image.
func (d *Draft) Fit(want map[string]int) {
	for _, f := range fields(&d.run) {
		if n, ok := want[f.key]; ok && d.said(f.key) == 0 {
			f.take(strconv.Itoa(n))
		}
	}
	if m := &d.run.Model; want["model.image"] != 0 && d.said("model.patch") == 0 {
		m.Patch = divisor(m.Image, m.Patch)
	}
}

// Call names the run if nobody has.
func (d *Draft) Call(name string) {
	if d.said("name") == 0 {
		d.run.Name = name
	}
}

// Run is the run that is described. An error is all Faults.
func (d *Draft) Run() (Run, error) {
	if d.broken != nil {
		return Run{}, Faults{*d.broken}
	}
	r, faults := d.complete()
	if faults = append(slices.Clone(d.faults), faults...); len(faults) > 0 {
		slices.SortStableFunc(faults, func(a, b Fault) int { return a.Line - b.Line })
		return Run{}, faults
	}
	return r, nil
}

// complete fills in what nobody has said, so that it goes with what somebody has: of the pairs of model and data that
// are not ruled out, the one that leaves the fewest faults.
func (d *Draft) complete() (best Run, least Faults) {
	tried := false
	for _, p := range pairs {
		if d.said("model.type") > 0 && p.model != d.run.Model.Type || d.said("data.source") > 0 && p.source != d.run.Data.Source {
			continue
		}
		if p.model == "vit" && p.source != "digits" && d.said("data.source") == 0 && d.said("data.path") == 0 {
			continue // images in files are meant only where somebody says so
		}
		if r, faults := d.with(p); !tried || len(faults) < len(least) {
			best, least, tried = r, faults, true
		}
	}
	if !tried { // they are both said, and don't go together
		return d.with(pair{d.run.Model.Type, d.run.Data.Source})
	}
	return best, least
}

// with is the run with this model and these data, and what is wrong with it.
func (d *Draft) with(p pair) (Run, Faults) {
	r := d.run
	r.Model.Type, r.Data.Source = p.model, p.source
	d.fit(&r)
	var faults Faults
	list := fields(&r)
	for i := range list {
		f := &list[i]
		if !f.off {
			continue
		}
		if d.said(f.key) > 0 {
			faults = append(faults, Fault{Key: f.key, Problem: "has no meaning with " + r.kindOf(f.key) + ", leave it out"})
		}
		f.clear()
	}
	faults = append(faults, r.faults()...)
	for i := range faults {
		faults[i].Line = d.lines[faults[i].Key]
	}
	return r, faults
}

// fit changes values that don't go together: always the one that is said less strongly.
func (d *Draft) fit(r *Run) {
	m, t := &r.Model, &r.Train
	for _, p := range []struct {
		a, b       string
		fitA, fitB func()
	}{
		{"model.patch", "model.image", func() { m.Patch = divisor(m.Image, m.Patch) }, func() {
			if r.Data.Source != "mnist" { // whose images have the size that they have
				m.Image = multiple(m.Patch, m.Image)
			}
		}},
		{"model.heads", "model.dim", func() { m.Heads = divisor(m.Dim, m.Heads) }, func() {
			if m.Dim%m.Heads != 0 {
				m.Dim = 16 * m.Heads
			}
		}},
		{"train.microbatch", "train.batch", func() { t.Microbatch = min(t.Microbatch, t.Batch) }, func() { t.Batch = max(t.Batch, t.Microbatch) }},
		{"train.warmup", "train.steps", func() { t.Warmup = min(t.Warmup, t.Steps) }, func() { t.Steps = max(t.Steps, t.Warmup) }},
		{"train.min_lr", "train.lr", func() { t.MinLR = min(t.MinLR, t.LR) }, func() { t.LR = max(t.LR, t.MinLR) }},
		{"precision.exact", "precision.compute", func() { r.Precision.Exact = r.Precision.Exact && r.Precision.Compute == "float32" }, func() {}},
	} {
		switch a, b := d.said(p.a), d.said(p.b); {
		case a < b:
			p.fitA()
		case a > b:
			p.fitB()
		}
	}
	if d.said("train.microbatch") == 0 {
		t.Microbatch = min(t.Microbatch, r.mostSamples())
	}
}

// divisor is the divisor of n that is nearest to near; of two, the larger.
func divisor(n, near int) int {
	best := 1
	for i := 2; i <= n; i++ {
		if n%i == 0 && abs(i-near) <= abs(best-near) {
			best = i
		}
	}
	return best
}

// multiple is the multiple of n that is nearest to near, at least n.
func multiple(n, near int) int { return max(1, (near+n/2)/n) * n }

func abs(n int) int { return max(n, -n) }
