package modeldir

import (
	"cmp"
	"context"
	"strings"

	"shoal/internal/base"
	"shoal/internal/cache"
	"shoal/internal/pretrained"
	"shoal/internal/task"
	"shoal/internal/work"
	"shoal/model"
	"shoal/model/lora"
)

// Host is what a Model computes with.
type Host struct {
	Hardware task.Hardware
	Cache    *cache.Cache                         // may be nil
	Progress func(what string, done, total int64) // may be nil
}

// computed returns a language model in the shape that it has in a LoRA run: its only parameters are the adapter's, if
// there is one. The Store for the rest is still to be loaded.
func (m *Model) computed() (computed model.LanguageModel, store *base.Store, err error) {
	network := m.network.(model.LanguageModel)
	computed = lora.Frozen(network)
	if a := m.adapter; a != nil {
		c := lora.Config{Rank: a.Rank, Alpha: float64(a.Scale) * float64(a.Rank)}
		for weight := range a.Layers {
			c.Targets = append(c.Targets, strings.TrimSuffix(weight, ".weight"))
		}
		if computed, err = lora.New(network, c); err != nil {
			return nil, nil, err
		}
	}
	return computed, base.New(computed, m.form()), nil
}

// form returns the smallest form that has the weights as they were in training.
func (m *Model) form() base.Form {
	if m.adapter != nil && m.adapter.own {
		return m.adapter.form
	}
	if folder, err := pretrained.Dir(m.dir); m.run.Precision.Params == "bf16" || err == nil && pretrained.IsBF16(folder) {
		return base.BF16
	}
	return base.FP32
}

// loadBase verifies the model, and loads a Store from computed. Only the base of an adapter that Shoal has trained is
// cached: it has been hashed by now, and its run may have converted it already.
func (m *Model) loadBase(ctx context.Context, store *base.Store, h Host) error {
	ctx = work.With(ctx, h.Progress)
	if err := m.verify(ctx, h); err != nil {
		return err
	}
	memory := task.SpareMemory(1)
	o := base.Options{Room: memory - memory/8}
	if m.adapter != nil && m.adapter.own {
		o.Cache, o.Parent = h.Cache, m.Config.Base
	}
	if m.dir == "" {
		if !store.Find(ctx, nil, o) {
			return cmp.Or(context.Cause(ctx), errOnlyConverted)
		}
		return nil
	}
	return store.Convert(ctx, m.weights.Read, o)
}

// readAdapter reads the parameters of computed.
func (m *Model) readAdapter(name string, first int, dst []float32) error {
	layer := strings.TrimSuffix(strings.TrimSuffix(name, lora.SuffixA), lora.SuffixB)
	return m.adapter.Read(m.adapter.Layers[layer+".weight"]+name[len(layer):], first, dst)
}
