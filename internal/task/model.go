package task

import (
	"shoal/fsdp"
	"shoal/internal/family"
	"shoal/internal/place"
	"shoal/model"
	"shoal/runfile"
)

// BuildModel builds the network that a run file describes.
func BuildModel(m runfile.Model) (model.Model, error) {
	return family.Build(family.Shape(m.Resolved()))
}

// ModelInWords returns a short description of a run's model.
func ModelInWords(r runfile.Run) string {
	return family.InWords(family.Shape(r.Model)) + loraInWords(r.LoRA)
}

// Ranges returns the pieces of the model that the log assigns to members.
func (t *Task) Ranges() []place.Range {
	var list []place.Range
	for _, r := range t.Layout().Ranges {
		list = append(list, place.Range{Group: r.Unit, Size: int64(r.N)})
	}
	t.tie(list)
	return list
}

// Layout returns how the model's parameters are arranged in units and ranges.
func (t *Task) Layout() *fsdp.Layout { return fsdp.NewLayout(t.Model, t.Frozen) }
