package runfile

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// A Draft is an incomplete run: the keys that a run file sets, plus a program's overrides. [Read] and [DraftOf] create
// one, and [Draft.Run] fills in the remaining keys.
type Draft struct {
	run    Run             // the values set so far, and defaults for the other keys
	lines  map[string]int  // the line on which the file sets each key
	set    map[string]bool // keys that the program has set
	faults Faults          // faults in individual keys
	broken *Fault          // why the file is unreadable, or nil
	alone  Run             // the run that the file describes, without overrides
}

func newDraft() *Draft {
	return &Draft{run: allDefaults(), lines: map[string]int{}, set: map[string]bool{}}
}

// DraftOf returns a draft in which every key is set to its value in r.
func DraftOf(r *Run) *Draft { return Read(Marshal(*r)) }

// An origin is where a key's value comes from. Higher origins take precedence.
type origin int

const (
	fromDefault origin = iota
	fromFile
	fromProgram
)

func (d *Draft) origin(key string) origin {
	switch {
	case d.set[key]:
		return fromProgram
	case d.lines[key] != 0:
		return fromFile
	}
	return fromDefault
}

// Set overrides a key, such as "train.steps". Changing model.type or data.source discards the rest of that section. An
// invalid value is reported by [Draft.Run]. Set panics if the key does not exist.
func (d *Draft) Set(key string, value any) {
	f, text := d.field(key), fmt.Sprint(value)
	if key == "model.type" || key == "data.source" {
		d.forget(key, text)
	}
	d.faults = slices.DeleteFunc(d.faults, func(old Fault) bool { return old.Key == key })
	if !f.trySet(text) {
		d.faults = append(d.faults, f.refuse(text, 0))
		return
	}
	d.set[key] = true
}

func (d *Draft) field(key string) *field {
	list := fields(&d.run)
	return &list[slices.IndexFunc(list, func(f field) bool { return f.key == key })]
}

// Has reports whether the file or the program has set a key.
func (d *Draft) Has(key string) bool { return d.origin(key) != fromDefault }

// Default changes a key's default. It does nothing if the key is set or the value is invalid. It panics if the key does
// not exist.
func (d *Draft) Default(key string, value any) {
	if !d.Has(key) {
		d.field(key).trySet(fmt.Sprint(value))
	}
}

// forget resets key's section to its defaults, unless the file already gives key this value.
func (d *Draft) forget(key, value string) {
	defaults := allDefaults()
	switch {
	case key == "model.type" && d.alone.Model.Type != value:
		defaults.Model.From = d.run.Model.From // dropping it would silently start from scratch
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

// MapPaths replaces each path in model.from, lora.from and data.path by change(path), if it comes from the file.
func (d *Draft) MapPaths(change func(path string) string) {
	if d.origin("model.from") == fromFile {
		d.run.Model.From = change(d.run.Model.From)
	}
	if d.origin("lora.from") == fromFile {
		d.run.LoRA.From = change(d.run.LoRA.From)
	}
	if d.origin("data.path") == fromFile {
		paths := d.run.Data.Paths()
		for i := range paths {
			paths[i] = change(paths[i])
		}
		d.run.Data.Path = strings.Join(paths, "\n")
	}
}

// Data returns the data section as set so far. Its Source is "" if neither the file nor the program has set it.
func (d *Draft) Data() Data {
	data := d.run.Data
	if d.origin("data.source") == fromDefault {
		data.Source = ""
	}
	return data
}

// DefaultSource sets data.source if it is not set yet. Unlike [Draft.Set], it keeps the rest of the section.
func (d *Draft) DefaultSource(source string) {
	if d.origin("data.source") == fromDefault {
		d.run.Data.Source, d.set["data.source"] = source, true
	}
}

// CountSteps replaces train.epochs, if it is set, by train.steps; see [Train.CountSteps]. Call it once train.batch is
// known.
func (d *Draft) CountSteps(samples int) {
	if r, err := d.Run(); err == nil && r.Train.Epochs > 0 {
		r.Train.CountSteps(samples)
		d.Set("train.steps", r.Train.Steps)
		d.Set("train.epochs", 0)
	}
}

// Fit adapts the model to the data. want maps keys such as "model.image" to the values that the data needs. Keys that
// are already set keep their values.
func (d *Draft) Fit(want map[string]int) {
	for _, f := range fields(&d.run) {
		if n, ok := want[f.key]; ok && d.origin(f.key) == fromDefault {
			f.trySet(strconv.Itoa(n))
		}
	}
	if m := &d.run.Model; want["model.image"] != 0 && d.origin("model.patch") == fromDefault {
		m.Patch = divisor(m.Image, m.Patch)
	}
}

// DefaultName names the run if it has no name yet.
func (d *Draft) DefaultName(name string) {
	if d.origin("name") == fromDefault {
		d.run.Name = name
	}
}

// Run completes the draft and validates it. Any error is of type [Faults].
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

// complete fills in the missing keys so that they agree with the keys that are set. It tries every pair of model and
// data source that is still possible, and picks the one with the fewest faults.
func (d *Draft) complete() (best Run, least Faults) {
	tried := false
	for _, p := range pairs {
		if d.origin("model.type") != fromDefault && p.model != d.run.Model.Type ||
			d.origin("data.source") != fromDefault && p.source != d.run.Data.Source {
			continue
		}
		if (Model{Type: p.model}).Vision() && p.source != "digits" && d.origin("data.source") == fromDefault &&
			d.origin("data.path") == fromDefault {
			continue // never assume image files unless a source or a path is given
		}
		if r, faults := d.with(p); !tried || len(faults) < len(least) {
			best, least, tried = r, faults, true
		}
	}
	if !tried { // both keys are set, and they conflict
		return d.with(pair{d.run.Model.Type, d.run.Data.Source})
	}
	return best, least
}

// with returns the run that uses p's model and data source, and its faults.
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
		if d.origin(f.key) != fromDefault {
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

// fit resolves conflicts between pairs of keys by adjusting the key with the lower precedence.
func (d *Draft) fit(r *Run) {
	m, t := &r.Model, &r.Train
	for _, p := range []struct {
		a, b       string
		fitA, fitB func()
	}{
		{"model.patch", "model.image", func() { m.Patch = divisor(m.Image, m.Patch) }, func() {
			if r.Data.Source != "mnist" { // MNIST images cannot be resized
				m.Image = multiple(m.Patch, m.Image)
			}
		}},
		{"model.heads", "model.dim", func() { m.Heads = divisor(m.Dim, m.Heads) }, func() {
			if m.Dim%m.Heads != 0 {
				m.Dim = 16 * m.Heads
			}
		}},
		{"train.microbatch", "train.batch",
			func() { t.Microbatch = min(t.Microbatch, t.Batch) },
			func() { t.Batch = max(t.Batch, t.Microbatch) }},
		{"train.warmup", "train.steps",
			func() { t.Warmup = min(t.Warmup, t.Steps) },
			func() { t.Steps = max(t.Steps, t.Warmup) }},
		{"train.min_lr", "train.lr", func() { t.MinLR = min(t.MinLR, t.LR) }, func() { t.LR = max(t.LR, t.MinLR) }},
		{"precision.exact", "precision.compute",
			func() { r.Precision.Exact = r.Precision.Exact && r.Precision.Compute == "float32" },
			func() {}},
	} {
		switch a, b := d.origin(p.a), d.origin(p.b); {
		case a < b:
			p.fitA()
		case a > b:
			p.fitB()
		}
	}
	if d.origin("train.steps") > d.origin("train.epochs") {
		t.Epochs = 0
	}
	if d.origin("train.microbatch") == fromDefault {
		t.Microbatch = min(t.Microbatch, r.maxMicrobatch())
	}
	d.fitLoRA(r)
	d.fitIslands(t)
}

// divisor returns the divisor of n that is closest to the given target. On a tie it returns the larger one.
func divisor(n, near int) int {
	best := 1
	for i := 2; i <= n; i++ {
		if n%i == 0 && abs(i-near) <= abs(best-near) {
			best = i
		}
	}
	return best
}

// multiple returns the positive multiple of n that is closest to the given target.
func multiple(n, near int) int { return max(1, (near+n/2)/n) * n }

func abs(n int) int { return max(n, -n) }
