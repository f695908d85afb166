package task

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"shoal/internal/base"
	"shoal/internal/family"
	"shoal/internal/pretrained"
	"shoal/internal/setting"
	"shoal/model"
	"shoal/model/lora"
	"shoal/runfile"
)

// ErrNoBase means that a run trains adapters but names no model.
var ErrNoBase = errors.New("LoRA needs the model that it adapts: " + setting.NameFrom)

// BuildTrained builds the model whose parameters a run trains: its network, or the adapters of that network.
func BuildTrained(run runfile.Run) (model.Model, error) {
	network, err := BuildModel(run.Model)
	if err != nil {
		return nil, err
	}
	return Adapt(network, run)
}

// Adapt adds the run's adapters to its network, if it has any. They have the names that they have in peft's files.
func Adapt(network model.Model, run runfile.Run) (model.Model, error) {
	language, ok := network.(model.LanguageModel)
	if !run.LoRA.On() || !ok {
		return network, nil
	}
	prefix := pretrained.AdapterPrefix + family.LoRAOf(run.Model.Type).Prefix
	l := run.LoRA
	return lora.New(language, lora.Config{Rank: l.Rank, Alpha: l.Alpha, Targets: l.Layers(), Prefix: prefix})
}

// storedForm returns the smallest value of lora.base that doesn't change a parent's weights.
func storedForm(parent *LocalParent) base.Form {
	if folder, err := pretrained.Dir(parent.Path); err == nil && pretrained.IsBF16(folder) {
		return base.BF16
	}
	return base.FP32
}

// loraInWords returns what ModelInWords adds for a run's adapters.
func loraInWords(l runfile.LoRA) string {
	switch {
	case !l.On():
		return ""
	case l.Base == string(base.NF4):
		return fmt.Sprintf(", QLoRA of rank %d", l.Rank)
	}
	return fmt.Sprintf(", LoRA of rank %d", l.Rank)
}

// LoadBase sets t.Base if the run trains adapters. It keeps as much of the base as a peer that offers this much memory
// has room for, and reads the rest until ctx ends. If the weights come from other peers, it calls progress as they do.
func (t *Task) LoadBase(ctx context.Context, memory int64, progress func(done, total int64)) error {
	if !t.Run.LoRA.On() {
		return nil
	}
	w, chunks, err := t.openWeights(ctx, t.chunksOfBase, progress)
	if err != nil {
		return err
	}
	t.baseChunks = chunks
	t.Base, err = base.Load(t.baseTensors(w), base.Form(t.Run.LoRA.Base), w.Read, t.baseRoom(memory))
	return err
}

// baseTensors returns the base's tensors in the order of their files, so that each chunk is read only once.
func (t *Task) baseTensors(w *pretrained.Weights) []model.BaseTensor {
	return slices.SortedFunc(slices.Values(model.BaseTensors(t.Model)), func(a, b model.BaseTensor) int {
		fileA, atA, _ := w.Locate(a.Name, 0, 1)
		fileB, atB, _ := w.Locate(b.Name, 0, 1)
		return cmp.Or(cmp.Compare(fileA, fileB), cmp.Compare(atA, atB))
	})
}

// chunksOfBase returns the parent's chunks that LoadBase reads, in order.
func (t *Task) chunksOfBase(w *pretrained.Weights) (list []int) {
	for _, tensor := range t.baseTensors(w) {
		list = append(list, t.ParentChunks.Manifest().ChunksOf(w.Locate(tensor.Name, 0, tensor.Len()))...)
	}
	return slices.Compact(list)
}

// baseRoom returns how much of a peer's memory is left for the base. It reserves space for all adapters, for a step's
// temporary buffers, and a quarter of the memory for activations.
func (t *Task) baseRoom(memory int64) int64 {
	perElement, borrowed := t.MemoryCosts()
	return memory - memory/4 - borrowed - perElement*int64(t.Layout().Parameters())
}
