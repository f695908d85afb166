package runfile

import (
	"cmp"
	"fmt"
	"slices"

	"shoal/internal/family"
)

// Resolved returns a copy of m in which each size that was left at zero is derived from the other keys.
func (m Model) Resolved() Model {
	if m.Language() {
		m.Positions = cmp.Or(m.Positions, m.Context)
	}
	if m.Llama() {
		m.KVHeads, m.HeadDim = cmp.Or(m.KVHeads, m.Heads), cmp.Or(m.HeadDim, m.Dim/max(1, m.Heads))
	}
	if m.traits().MLPKeys {
		m.Hidden = cmp.Or(m.Hidden, 4*m.Dim)
	}
	return Model(family.Resolve(family.Shape(m)))
}

// Longest returns the most tokens that a language model can read at once.
func (m Model) Longest() int {
	if m.RopeScaling == "longrope" { // only its short factors are used
		return min(cmp.Or(m.Positions, m.Context), m.RopePositions)
	}
	return cmp.Or(m.Positions, m.Context)
}

// inherited lists the keys that a model shares with its parent. The context and the classes depend on the data.
func inherited(m *Model) []field {
	return slices.DeleteFunc(slices.Concat(modelFields(m), ropeFields(m)), func(f field) bool {
		return f.local || f.key == "model.context" || f.key == "model.classes"
	})
}

// contradicts returns the fault for a value that differs from the parent's.
func (f *field) contradicts(parent *field, line int) Fault {
	return Fault{Line: line, Key: f.key,
		Problem: fmt.Sprintf("is %s, but the model to start from has %s: leave the key out", f.text(), parent.text())}
}

// CheckParent returns an error of type [Faults] unless m has the architecture of the model that it starts from.
func (m Model) CheckParent(parent Model) error {
	m, parent = m.Resolved(), parent.Resolved()
	own := inherited(&m)
	for i, f := range inherited(&parent) {
		if !f.off && own[i].text() != f.text() {
			return Faults{own[i].contradicts(&f, 0)}
		}
	}
	return nil
}

// From returns model.from as set so far.
func (d *Draft) From() string { return d.run.Model.From }

// Inherit copies the parent's architecture into the draft. If a key was already set to a different value, [Draft.Run]
// reports the conflict.
func (d *Draft) Inherit(parent Model) {
	parent = parent.Resolved()
	own := inherited(&d.run.Model)
	for i, f := range inherited(&parent) {
		if f.off {
			continue
		}
		if was := own[i].text(); d.Has(f.key) && was != "0" && was != f.text() {
			d.faults = append(d.faults, own[i].contradicts(&f, d.lines[f.key]))
		}
		own[i].set(f.text())
		d.set[f.key] = true
	}
}
