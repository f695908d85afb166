package task

import (
	"fmt"

	"shoal/fsdp"
	"shoal/internal/place"
	"shoal/model"
	"shoal/model/gpt"
	"shoal/model/vit"
	"shoal/runfile"
)

// BuildModel builds the network that a run file describes.
func BuildModel(m runfile.Model) (model.Model, error) {
	if m.Type == "gpt" {
		return gpt.New(gpt.Config{Vocab: m.Vocab, Context: m.Context, Dim: m.Dim, Depth: m.Depth, Heads: m.Heads})
	}
	return vit.New(vit.Config{Image: m.Image, Patch: m.Patch, Channels: m.Channels, Dim: m.Dim, Depth: m.Depth,
		Heads: m.Heads, Classes: m.Classes})
}

// ModelInWords returns a short description of a run's model.
func ModelInWords(r runfile.Run) string {
	m := r.Model
	switch m.Type {
	case "gpt":
		return fmt.Sprintf("GPT, %d blocks of width %d, context %d", m.Depth, m.Dim, m.Context)
	case "vit":
		return fmt.Sprintf("vision transformer, %d blocks of width %d, images of %d x %d", m.Depth, m.Dim, m.Image, m.Image)
	}
	return "a program's own model"
}

// Ranges returns the pieces of the model that the log assigns to members.
func (t *Task) Ranges() []place.Range {
	var list []place.Range
	for _, r := range t.Layout().Ranges {
		list = append(list, place.Range{Group: r.Unit, Size: int64(r.N)})
	}
	return list
}

// Layout returns how the model's parameters are arranged in units and ranges.
func (t *Task) Layout() *fsdp.Layout { return fsdp.NewLayout(t.Model, t.Frozen) }
