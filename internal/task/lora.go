package task

import (
	"errors"
	"fmt"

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
	return lora.New(language, lora.Config{Rank: l.Rank, Alpha: l.Alpha, Targets: l.Layers(), Blocks: l.Blocks,
		Prefix: prefix})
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
