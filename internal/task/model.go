package task

import (
	"fmt"
	"strings"

	"shoal/fsdp"
	"shoal/internal/place"
	"shoal/model"
	"shoal/model/gpt"
	"shoal/model/llama"
	"shoal/model/vit"
	"shoal/runfile"
)

// BuildModel builds the network that a run file describes.
func BuildModel(m runfile.Model) (model.Model, error) {
	switch m = m.Resolved(); {
	case m.Type == "gpt":
		return gpt.New(gpt.Config{Vocab: m.Vocab, Context: m.Context, Dim: m.Dim, Depth: m.Depth, Heads: m.Heads,
			Positions: m.Positions})
	case m.Llama():
		return llama.New(llamaConfig(m))
	case m.Type == "hf-vit":
		return vit.NewHF(vit.HFConfig{Config: vitConfig(m), Hidden: m.Hidden, NormEps: m.NormEps})
	}
	return vit.New(vitConfig(m))
}

func vitConfig(m runfile.Model) vit.Config {
	return vit.Config{Image: m.Image, Patch: m.Patch, Channels: m.Channels, Dim: m.Dim, Depth: m.Depth, Heads: m.Heads,
		Classes: m.Classes}
}

func llamaConfig(m runfile.Model) llama.Config {
	c := llama.Config{Vocab: m.Vocab, Context: m.Context, Dim: m.Dim, Depth: m.Depth, Heads: m.Heads,
		KVHeads: m.KVHeads, HeadDim: m.HeadDim, Hidden: m.Hidden, Positions: m.Positions, NormEps: m.NormEps,
		RopeTheta: m.RopeTheta, Untied: m.Untied, QKVBias: m.Type == "qwen2", QKNorm: m.Type == "qwen3"}
	if m.RopeScaling != "" && m.RopeScaling != "none" {
		c.RopeScaling = llama.RopeScaling{Type: m.RopeScaling, Factor: m.RopeFactor, LowFreqFactor: m.RopeLowFreq,
			HighFreqFactor: m.RopeHighFreq, OriginalPositions: m.RopePositions}
	}
	return c
}

// ModelInWords returns a short description of a run's model.
func ModelInWords(r runfile.Run) string { return networkInWords(r.Model) + loraInWords(r.LoRA) }

func networkInWords(m runfile.Model) string {
	switch m.Type {
	case "gpt":
		return fmt.Sprintf("GPT, %d blocks of width %d, context %d", m.Depth, m.Dim, m.Context)
	case "llama", "qwen2", "qwen3":
		family := strings.ToUpper(m.Type[:1]) + m.Type[1:]
		return fmt.Sprintf("%s, %d blocks of width %d, context %d", family, m.Depth, m.Dim, m.Context)
	case "vit", "hf-vit":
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
