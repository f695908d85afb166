package task

import (
	"cmp"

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

// HeldOutPicture returns a held-out image as people see it, with one byte per value, and as the model reads it.
func (t *Task) HeldOutPicture(i int) (pixels []byte, sample model.Batch, err error) {
	if n, ok := t.Eval.(*normalized); ok {
		err = n.Dataset.Read([]int{i}, &sample)
		pixels = data.ToPixels(sample.Floats)
	}
	if err = cmp.Or(err, t.Eval.Read([]int{i}, &sample)); pixels == nil {
		pixels = data.ToPixels(sample.Floats)
	}
	return pixels, sample, err
}

// ImageInput returns an image of one byte per value as the model reads it.
func (t *Task) ImageInput(pixels []byte) []float32 {
	image := data.FromPixels(pixels)
	if n, ok := t.Data.(*normalized); ok {
		data.Normalize(image, len(image)/len(n.mean), n.mean, n.std)
	}
	return image
}
