package task

import (
	"shoal/fsdp"
	"shoal/internal/data"
	"shoal/internal/family"
	"shoal/internal/pretrained"
	"shoal/model"
)

// normalizePixels scales the images for an hf-vit model in the same way as Hugging Face's image processor.
func (t *Task) normalizePixels() error {
	if !family.TraitsOf(t.Run.Model.Type).Processor {
		return nil
	}
	mean, std, err := pretrained.Normalization(t.Parent, t.Run.Model.Channels)
	if err != nil {
		return err
	}
	if t.Data = (&normalized{t.Data, mean, std}); t.Eval != nil {
		t.Eval = &normalized{t.Eval, mean, std}
	}
	return nil
}

type normalized struct {
	fsdp.Dataset
	mean, std []float32 // by channel
}

func (n *normalized) Read(indices []int, b *model.Batch) error {
	if err := n.Dataset.Read(indices, b); err != nil {
		return err
	}
	data.Normalize(b.Floats, n.Spec().Floats/len(n.mean), n.mean, n.std)
	return nil
}
